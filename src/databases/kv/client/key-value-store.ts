import { awake, type Clock, parseBranchId, systemClock, type Txid, toError, waitAtMost } from '../../../base/index.ts'
import { type BranchTicket, formatBranchTicket } from '../../../protocol/index.ts'
import { ambientTransaction, inBranch } from '../../sql/index.ts'
import type { KvValue } from '../constraints/index.ts'
import type { ScanOptions, ScanResult } from '../engine/branch.ts'
import type { KvOutcome } from '../wire/index.ts'
import { Autocommit, type KeyValueStoreParts } from './autocommit.ts'
import { KvConnectionLostError } from './channel.ts'
import { branchLost, KvError, outcomeUnknown } from './errors.ts'
import { KeyValueBranch } from './key-value-branch.ts'
import { checkedStatement, scanStatement, statementResult } from './statements.ts'

/** The branch of a call outside of transactions, which is a transaction with a single branch. */
const AUTOCOMMIT_BRANCH = parseBranchId(0)

/** The result of a one-phase commit. @internal */
export type OnePhaseEnd =
  | { readonly kind: 'committed' }
  | { readonly kind: 'aborted'; readonly cause: KvError }
  | { readonly kind: 'unknown'; readonly cause: KvError }

/**
 * The client of a key-value store. Calls within `transaction()` belong to that transaction, like those on the
 * branch from `tx.enlist()`. Any other call is a transaction of its own. Created by `kv()`, or by a participant in this
 * process.
 */
export class KeyValueStore {
  readonly kind = 'kv'
  /** The participant's name. */
  readonly name: string
  readonly #parts: KeyValueStoreParts
  readonly #clock: Clock
  readonly #autocommit: Autocommit

  /** @internal */
  constructor(parts: KeyValueStoreParts) {
    this.#parts = parts
    this.name = parts.name
    this.#clock = parts.clock ?? systemClock
    this.#autocommit = new Autocommit(parts)
  }

  /**
   * A key's value; outside of transactions, the last committed one. Waits for transactions that have written the key
   * but have not ended. @throws KvError
   */
  get(key: string): Promise<KvValue | undefined> {
    return this.#call(
      (branch) => branch.get(key),
      async () => statementResult.value(await this.#autocommit.read({ kind: 'get', key })),
    )
  }

  /** A consistent page of up to 10,000 entries or about 1 MiB; continue with `from: next`. @throws KvError */
  scan(options: Omit<ScanOptions, 'bytes'> = {}): Promise<ScanResult> {
    return this.#call(
      (branch) => branch.scan(options),
      async () => statementResult.page(await this.#autocommit.read(scanStatement(options))),
    )
  }

  /** @throws KvError; its code is KV_OUTCOME_UNKNOWN when it is unknown whether it was done */
  put(key: string, value: KvValue): Promise<void> {
    return this.#call(
      (branch) => branch.put(key, value),
      async () => void (await this.#autocommit.write({ kind: 'put', key, value }, { kind: 'done' })),
    )
  }

  /** @throws KvError; its code is KV_OUTCOME_UNKNOWN when it is unknown whether it was done */
  delete(key: string): Promise<void> {
    return this.#call(
      (branch) => branch.delete(key),
      async () => void (await this.#autocommit.write({ kind: 'delete', key }, { kind: 'done' })),
    )
  }

  /**
   * Adds to a number and resolves to the sum. A missing key counts as 0.
   * @throws KvError; its code is KV_OUTCOME_UNKNOWN when it is unknown whether it was done
   */
  add(key: string, amount: number): Promise<number> {
    return this.#call(
      (branch) => branch.add(key, amount),
      () => this.#addAutocommit(key, amount),
    )
  }

  /**
   * Sets the key to `value` if its value is `expected`; undefined means a missing key. Resolves to whether it was
   * set. If not, a surrounding transaction can only abort.
   * @throws KvError; its code is KV_OUTCOME_UNKNOWN when it is unknown whether it was done
   */
  compareAndSet(key: string, expected: KvValue | undefined, value: KvValue | undefined): Promise<boolean> {
    const statement = { kind: 'compareAndSet', key, expected, value } as const
    return this.#call(
      (branch) => branch.compareAndSet(key, expected, value),
      async () => statementResult.flag(await this.#autocommit.write(statement, { kind: 'flag', flag: true })),
    )
  }

  /** Closes the connection. Branches that have not voted are rolled back. */
  close(): Promise<void> {
    return this.#parts.channel.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Opens a branch. @throws KvError, or the reason of `signal`; then no branch is left open @internal */
  async begin(ticket: Omit<BranchTicket, 'participant'>, signal: AbortSignal): Promise<KeyValueBranch> {
    const begunMs = this.#clock.monotonicMs()
    const connection = await this.#parts.channel.connection(ticket.timeoutMs, signal)
    const timeoutMs = ticket.timeoutMs - (this.#clock.monotonicMs() - begunMs)
    const text = formatBranchTicket({ ...ticket, timeoutMs, participant: this.name })
    const answer = await connection.call({ kind: 'begin', ticket: text }).catch((thrown) => {
      throw thrown instanceof KvConnectionLostError ? branchLost(this.name, ticket.txid, thrown) : thrown
    })
    if (answer.kind === 'refused') throw new KvError(this.name, answer, { txid: ticket.txid })
    return new KeyValueBranch(this.name, ticket.txid, connection)
  }

  /** Commits a transaction's only branch, and asks for the outcome if the answer is lost. @internal */
  async commitOnePhase(branch: KeyValueBranch, waitMs: number): Promise<OnePhaseEnd> {
    const { txid } = branch
    let cause: Error = this.#autocommit.late(waitMs)
    try {
      const answer = await waitAtMost(this.#clock, Math.max(1, waitMs), branch.commit())
      if (answer?.kind === 'refused') return { kind: 'aborted', cause: new KvError(this.name, answer, { txid }) }
      if (answer !== undefined) return { kind: 'committed' }
    } catch (thrown) {
      // The commit was not sent, so release the locks now rather than at the timeout.
      if (thrown instanceof KvError) {
        void branch.abort()
        return { kind: 'aborted', cause: thrown }
      }
      cause = toError(thrown)
    }
    const outcome = await this.settle(txid, this.#autocommit.settleMs)
    if (outcome === 'committed') return { kind: 'committed' }
    return outcome === 'aborted'
      ? { kind: 'aborted', cause: branchLost(this.name, txid, cause) }
      : { kind: 'unknown', cause: outcomeUnknown(this.name, txid, cause) }
  }

  /**
   * The outcome of a one-phase transaction whose answer was lost. If it has not committed yet, this call fences it, so
   * that it never commits. `unknown`: the participant can't be reached in time, or the transaction is in doubt there.
   * @internal
   */
  settle(txid: Txid, timeoutMs: number): Promise<KvOutcome> {
    return this.#autocommit.settle(txid, timeoutMs)
  }

  /** Why a branch voted abort, if the participant still knows. @internal */
  async explain(txid: Txid, timeoutMs: number): Promise<KvError | undefined> {
    const asked = this.#parts.channel
      .connection(timeoutMs)
      .then((connection) => connection.call({ kind: 'explain', txid }))
    const answer = await waitAtMost(this.#clock, Math.max(1, timeoutMs), asked).catch(() => undefined)
    return answer?.kind === 'refused' ? new KvError(this.name, answer, { txid }) : undefined
  }

  /** Runs a call in the surrounding transaction, or as its own. */
  async #call<T>(work: (branch: KeyValueBranch) => Promise<T>, autocommit: () => Promise<T>): Promise<T> {
    const tx = ambientTransaction()
    return tx === undefined ? awake(this.#clock, autocommit) : inBranch(tx, this, work)
  }

  /** Uses a branch rather than one statement, so that the sum is known even if the answer to the commit is lost. */
  async #addAutocommit(key: string, amount: number): Promise<number> {
    checkedStatement({ kind: 'add', key, amount })
    const { timeoutMs } = this.#parts
    const dueMs = this.#clock.monotonicMs() + timeoutMs
    const inTime = async <T>(work: Promise<T>): Promise<T> => {
      const result = await this.#autocommit.until(dueMs, work)
      if (result === undefined) throw this.#autocommit.late(timeoutMs)
      return result
    }
    // A branch that opens too late has no locks, and the participant ends it.
    const branch = await inTime(this.#beginAutocommit(timeoutMs))
    const sum = await inTime(branch.add(key, amount)).catch((error) => {
      void branch.abort()
      throw error
    })
    const end = await this.commitOnePhase(branch, dueMs - this.#clock.monotonicMs())
    if (end.kind !== 'committed') throw end.cause
    return sum
  }

  async #beginAutocommit(timeoutMs: number): Promise<KeyValueBranch> {
    const { clusterId: cluster } = await this.#parts.channel.connection(timeoutMs)
    const identity = { cluster, txid: this.#autocommit.newTxid(), branch: AUTOCOMMIT_BRANCH }
    return this.begin({ ...identity, timeoutMs }, new AbortController().signal)
  }
}
