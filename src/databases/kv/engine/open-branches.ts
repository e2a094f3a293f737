import { assert, type Clock, parseBranchId, type Txid } from '../../../base/index.ts'
import type { Rule } from '../constraints/index.ts'
import { KvBranch } from './branch.ts'
import type { CommittedData } from './committed-data.ts'
import { KvBranchEndedError, KvBusyError, KvLogMalformedError } from './errors.ts'
import { LockTable } from './lock-table.ts'
import type { PreparedRow } from './records.ts'
import { effectBytes } from './records.ts'

/** Approximate memory of a lock besides its span: measured 0.7 KiB. */
const LOCK_MEMORY_BYTES = 1024

export interface OpenBranchesOptions {
  readonly data: CommittedData
  readonly rules: readonly Rule[]
  readonly branchBytesMax: number
  readonly openBytesMax: number
  readonly lockTimeoutMs: number
  readonly clock: Clock
}

/** The open branches, and all locks. Branches that voted commit are no longer here, but their locks are. */
export class OpenBranches {
  readonly locks: LockTable
  readonly #options: OpenBranchesOptions
  readonly #branches = new Map<Txid, KvBranch>()
  /** The size of each transaction's writes until it ends, including those that have voted. */
  readonly #written = new Map<Txid, number>()
  #writtenBytes = 0

  constructor(options: OpenBranchesOptions) {
    this.#options = options
    this.locks = new LockTable({
      clock: options.clock,
      timeoutMs: options.lockTimeoutMs,
      onVictim: (txid, error) => {
        const branch = this.#branches.get(txid)
        assert(branch !== undefined, 'P4: a branch that has voted does not wait, so it is never a victim')
        branch.end('was rolled back', error)
        this.#wrote(txid, 0)
      },
    })
  }

  /** Approximate memory of all writes and locks. */
  get bytes(): number {
    const { locks, bytes } = this.locks.size
    return this.#writtenBytes + bytes + locks * LOCK_MEMORY_BYTES
  }

  /**
   * Restores the locks of branches in doubt at the start, before any other request.
   * @throws KvLogMalformedError if they conflict with each other
   */
  restoreLocks(rows: Iterable<PreparedRow>): void {
    for (const { txid, locks, effects } of rows) {
      this.#wrote(
        txid,
        effects.reduce((sum, { key, value }) => sum + effectBytes(key, value?.length), 0),
      )
      for (const lock of locks) {
        const holder = this.locks.restore(txid, lock)
        if (holder === undefined) continue
        throw new KvLogMalformedError(`${txid} and ${holder} are both in doubt, but their locks conflict`)
      }
    }
  }

  get(txid: Txid): KvBranch | undefined {
    return this.#branches.get(txid)
  }

  open(txid: Txid, branchId: number): KvBranch {
    const { data, rules, branchBytesMax } = this.#options
    const branch = new KvBranch(txid, parseBranchId(branchId), {
      data,
      rules,
      branchBytesMax,
      lock: (span, mode) => {
        this.#checkRoom()
        return this.locks.take(txid, span, mode)
      },
      lockSize: () => this.locks.sizeOf(txid),
      wrote: (bytes) => this.#wrote(txid, bytes),
      poison: (cause) => {
        // The branch stays in the table, so that PREPARE gets the reason.
        branch.end('was rolled back', cause)
        this.#wrote(txid, 0)
        this.locks.release(txid, new KvBranchEndedError(txid, 'was rolled back', { cause }))
      },
    })
    this.#branches.set(txid, branch)
    return branch
  }

  /** Closes a branch that voted commit. It keeps its locks. */
  hold(txid: Txid): void {
    this.#branches.get(txid)?.end('has voted')
    this.#branches.delete(txid)
  }

  /** Ends an open branch, if there is one, releases its locks and rejects its waiting requests. */
  drop(txid: Txid, what: string): void {
    const branch = this.#branches.get(txid)
    if (branch === undefined) return
    branch.end(what)
    this.#branches.delete(txid)
    this.release(txid, what)
  }

  dropAll(what: string): void {
    for (const txid of [...this.#branches.keys()]) this.drop(txid, what)
  }

  /** Releases the locks of a branch that had voted. */
  release(txid: Txid, what: string): void {
    this.#wrote(txid, 0)
    this.locks.release(txid, new KvBranchEndedError(txid, what))
  }

  #checkRoom(): void {
    const { openBytesMax } = this.#options
    if (this.bytes > openBytesMax)
      throw new KvBusyError(`its transactions use ${openBytesMax} bytes of memory (openBytesMax)`)
  }

  /** Records the new size of a transaction's writes. */
  #wrote(txid: Txid, bytes: number): void {
    this.#writtenBytes += bytes - (this.#written.get(txid) ?? 0)
    if (bytes === 0) this.#written.delete(txid)
    else this.#written.set(txid, bytes)
  }
}
