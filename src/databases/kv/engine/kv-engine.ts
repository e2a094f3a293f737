import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { type Clock, hit, makeTxid, parseTxid, systemClock, type Txid, withPoints } from '../../../base/index.ts'
import { nodeDisk } from '../../../wal/index.ts'
import type { KvValue } from '../constraints/index.ts'
import type { KvBranch, ScanOptions, ScanResult } from './branch.ts'
import { Checkpoints } from './checkpoints.ts'
import { LOG_POINTS, STORE_POINTS } from './crash-points.ts'
import { DurableLog } from './durable-log.ts'
import { KvClosedError, KvInvalidError, KvTransactionEndedError } from './errors.ts'
import { inDoubtBranch, type KvInDoubtBranch } from './in-doubt.ts'
import { prefixKey } from './keys.ts'
import { LmdbStore } from './lmdb-store.ts'
import type { LockWaitView } from './lock-table.ts'
import { OpenBranches } from './open-branches.ts'
import { type KvOptions, limitsOf, rulesOf } from './options.ts'
import type { PreparedRow } from './records.ts'
import { type AbortVote, type KvDecisionResult, type KvVote, refusedAfter } from './vote.ts'
import { Voting } from './voting.ts'

/**
 * The engine of the built-in participant: a durable, transactional key-value store.
 *
 * Strict two-phase locking on keys and ranges makes its histories strictly serializable. A vote to commit is on disk,
 * with effects and locks, before it is sent. After a restart, branches in doubt have their locks again before `open`
 * resolves. Each transaction has at most one branch here.
 *
 * @example
 * const kv = await KvEngine.open({ directory, identity, onFailure: () => process.exit(1) })
 * const branch = kv.begin(txid)
 * await branch.put('seat/7', 'ann')
 * const vote = await kv.prepare(txid)
 * if (vote.kind === 'commit') await kv.commit(txid)   // when the coordinator has decided so
 */
export class KvEngine {
  readonly #log: DurableLog
  readonly #branches: OpenBranches
  readonly #voting: Voting
  readonly #checkpoints: Checkpoints
  readonly #clock: Clock
  readonly #random: () => Uint8Array
  #failure: Error | undefined
  #closing: Promise<void> | undefined

  private constructor(log: DurableLog, options: KvOptions, onFailure: (error: Error) => void) {
    const { lockTimeoutMs, branchBytesMax, openBytesMax, checkpointBytes } = limitsOf(options)
    const { clock = systemClock, random = () => randomBytes(16) } = options
    const rules = rulesOf(options)
    this.#log = log
    log.data.onFailure = onFailure
    this.#clock = clock
    this.#random = random
    this.#branches = new OpenBranches({ data: log.data, rules, branchBytesMax, openBytesMax, lockTimeoutMs, clock })
    this.#voting = new Voting({ log, branches: this.#branches, rules, branchBytesMax, clock })
    this.#checkpoints = new Checkpoints(log, checkpointBytes, onFailure)
  }

  /**
   * Opens log and data, and restores the locks of all branches in doubt.
   *
   * @throws KvInvalidError, KvStoreMismatchError, KvStoreFailedError, KvRulesChangedError, KvLogMalformedError, and
   * what `Wal.open` throws
   */
  static async open(options: KvOptions): Promise<KvEngine> {
    const { directory, disk = nodeDisk, onFailure } = options
    const { segmentBytesMax } = limitsOf(options)
    const unique = rulesOf(options).filter(({ kind }) => kind === 'unique')
    const uniquePrefixes = [...new Set(unique.map(({ prefix }) => prefixKey(prefix)))]
    const store = withPoints(options.store ?? (await LmdbStore.open(join(directory, 'data'))), STORE_POINTS)
    let kv: KvEngine | undefined
    let opened: DurableLog | undefined
    let failed = false
    const fail = (error: Error): void => {
      if (failed) return
      failed = true
      if (kv !== undefined) kv.#fail(error)
      onFailure(error)
    }
    try {
      const ours = { disk, directory: `${directory}/log`, segmentBytesMax, store, uniquePrefixes, onFailure: fail }
      opened = await DurableLog.open({ ...options, ...ours })
      hit('kv.start.log-read')
      kv = new KvEngine(withPoints(opened, LOG_POINTS), options, fail)
      kv.#branches.restoreLocks(opened.state.inDoubt.values())
      hit('kv.start.locked')
      return kv
    } catch (error) {
      await opened?.close()
      await store.close()
      throw error
    }
  }

  /**
   * Opens a transaction's branch, or returns the open one.
   *
   * A restart rolls back open branches and forgets them. A caller that forwards work must therefore begin a branch only
   * once, and abort it if the participant has restarted since. Otherwise the branch would contain only the later half
   * of the work.
   *
   * @throws KvTransactionEndedError if it has voted or ended here; MalformedIdError, KvInvalidError
   */
  begin(txid: string, branchId = 0): KvBranch {
    this.#checkUsable()
    const id = parseTxid(txid)
    const open = this.#branches.get(id)
    if (open !== undefined) {
      if (open.branch === branchId) return open
      throw new KvInvalidError(
        `${id} already has branch ${open.branch} here, and a transaction has only one branch per participant`,
      )
    }
    if (this.#log.state.inDoubt.has(id)) throw new KvTransactionEndedError(id, 'has voted here')
    const outcome = this.#voting.hasVotedReadOnly(id) ? { kind: 'committed' as const } : this.#log.state.outcomeOf(id)
    if (outcome !== undefined) throw new KvTransactionEndedError(id, `is over here (${outcome.kind})`)
    return this.#branches.open(id, branchId)
  }

  /**
   * Phase one. The vote is durable, and repeated calls return the same vote, also after a restart.
   *
   * @throws WalFailedError if the log fails: then the vote is unknown, and the branch may be in doubt after a restart
   */
  async prepare(txid: string): Promise<KvVote> {
    const id = parseTxid(txid)
    await this.#checkpoints.backpressure()
    this.#checkUsable()
    const known = this.#voting.known(id)
    if (known !== undefined) return known
    return this.#voting.vote(id)
  }

  /**
   * One-phase commit, for a transaction with a single branch. Needs no coordinator.
   *
   * @throws WalFailedError if the log fails: then the outcome is unknown, and the branch may be in doubt after a
   * restart
   * @throws KvTransactionEndedError if it has voted, because then only the coordinators can end it
   */
  async commitOnePhase(txid: string): Promise<{ readonly kind: 'done' } | AbortVote> {
    const id = parseTxid(txid)
    await this.#checkpoints.backpressure()
    this.#checkUsable()
    if (this.#log.state.inDoubt.has(id)) throw new KvTransactionEndedError(id, 'has voted here')
    const known = await this.#voting.known(id)
    if (known?.kind === 'commit') {
      await this.commit(id)
      return { kind: 'done' }
    }
    if (known !== undefined) return known.kind === 'abort' ? known : { kind: 'done' }
    const evaluated = this.#voting.evaluate(id)
    if (evaluated.kind !== 'row') return evaluated.kind === 'abort' ? evaluated : { kind: 'done' }
    await this.#log.append({ kind: 'prepared', row: evaluated.row }, { kind: 'committed', txid: id })
    // Release the locks only now: until this decision is on disk, a crash undoes it, so no reader may see the effects.
    this.#branches.release(id, 'is committed')
    return { kind: 'done' }
  }

  /**
   * Commits a prepared branch. Resolves when that is on disk; idempotent.
   * @throws WalFailedError: repeat it after the restart
   */
  async commit(txid: string): Promise<KvDecisionResult> {
    this.#checkUsable()
    const id = parseTxid(txid)
    const { state } = this.#log
    if (state.inDoubt.has(id)) return this.#committed(id)
    const outcome = state.outcomeOf(id)
    if (outcome?.kind !== 'committed') return refusedAfter(outcome)
    await this.#log.durable()
    return { kind: 'done' }
  }

  /**
   * Aborts a branch, before or after its vote. Resolves when it is on disk that the transaction never commits here, so
   * that late calls and PREPAREs are refused. Idempotent.
   */
  async abort(txid: string): Promise<KvDecisionResult> {
    this.#checkUsable()
    const id = parseTxid(txid)
    const { state } = this.#log
    this.#voting.forgetReadOnly(id)
    this.#branches.drop(id, 'is aborted')
    if (state.inDoubt.has(id)) {
      const durable = this.#log.append({ kind: 'aborted', txid: id })
      this.#branches.release(id, 'is aborted')
      await durable
      return { kind: 'done' }
    }
    const outcome = state.outcomeOf(id)
    if (outcome?.kind === 'committed' || outcome?.kind === 'forgotten') return refusedAfter(outcome)
    if (outcome !== undefined) await this.#log.durable()
    else {
      hit('kv.unvoted.before-write', id)
      await this.#log.append({ kind: 'refused', txid: id, reason: 'abortedBefore' })
      hit('kv.unvoted.durable', id)
    }
    return { kind: 'done' }
  }

  /**
   * Rolls back a branch that has not voted, without a decision. Releases its locks at once; a later PREPARE votes
   * abort.
   * @returns false if there is no such open branch
   */
  rollBack(txid: string, what: string): boolean {
    const id = parseTxid(txid)
    if (this.#branches.get(id) === undefined) return false
    this.#branches.drop(id, what)
    hit('kv.rollback.before-write', id)
    // Need not wait for the disk: after a crash the branch is unknown, and votes abort as well.
    this.#log.append({ kind: 'refused', txid: id, reason: 'abortedBefore' }).catch(() => undefined)
    return true
  }

  /**
   * The outcome of a one-phase transaction, for a caller that lost the answer. If it has not committed yet, this call
   * fences it, so that it never commits. `unknown`: it is in doubt, or its outcome is forgotten.
   */
  async fence(txid: string): Promise<'committed' | 'aborted' | 'unknown'> {
    this.#checkUsable()
    const id = parseTxid(txid)
    // P4: after its vote, only the coordinators can end the branch.
    if (this.#log.state.inDoubt.has(id)) return 'unknown'
    const result = await this.abort(id)
    if (result.kind === 'done') return 'aborted'
    if (result.known !== 'committed') return 'unknown'
    // Wait until the commit is on disk before reporting it.
    return (await this.commit(id)).kind === 'done' ? 'committed' : 'unknown'
  }

  /** The branches in doubt, oldest vote first, at most `limit`. */
  inDoubt(limit = Number.POSITIVE_INFINITY): readonly KvInDoubtBranch[] {
    const rows = this.#inDoubtRows().slice(0, limit)
    return rows.map((row) => inDoubtBranch(row, this.#branches.locks.waitersFor(row.txid)))
  }

  /** The number of branches in doubt. */
  get inDoubtCount(): number {
    return this.#inDoubtRows().length
  }

  /** The transactions that have waited for a lock for at least `atLeastMs`, with their blockers. */
  lockWaits(atLeastMs: number): readonly LockWaitView[] {
    return this.#branches.locks.waitsSince(this.#clock.monotonicMs() - atLeastMs)
  }

  /** How a branch that is not in doubt ended; `none` if that is unknown. */
  evidence(txid: string): 'committed' | 'aborted' | 'none' {
    const outcome = this.#log.state.outcomeOf(parseTxid(txid))?.kind ?? 'forgotten'
    if (outcome === 'forgotten') return 'none'
    return outcome === 'committed' ? 'committed' : 'aborted'
  }

  /** Outcomes of transactions from before this time are forgotten; ms since 1970. */
  get forgottenBeforeMs(): number {
    return this.#log.state.watermarkMs
  }

  /**
   * Forgets the outcomes of transactions from before `beforeMs` (by their txids), and refuses new work for them from
   * then on. Never forgets branches in doubt.
   */
  async forgetBefore(beforeMs: number): Promise<void> {
    this.#checkUsable()
    if (!Number.isInteger(beforeMs) || beforeMs < 0 || beforeMs > this.#clock.wallMs()) {
      throw new KvInvalidError(`beforeMs is ${beforeMs}; use milliseconds since 1970, not later than now`)
    }
    await this.#log.append({ kind: 'forgotten', beforeMs })
  }

  /**
   * A key's last committed value, read in its own transaction. Waits for transactions that have written the key.
   * @param permit see KvBranch
   * @throws KvLockTimeoutError, KvDeadlockError: try again
   */
  get(key: string, permit?: () => Promise<void>): Promise<KvValue | undefined> {
    return this.#autocommit((branch) => branch.get(key, permit))
  }

  /** A consistent read of a range, in its own transaction. @throws KvLockTimeoutError, KvDeadlockError: try again */
  scan(options: ScanOptions = {}, permit?: () => Promise<void>): Promise<ScanResult> {
    return this.#autocommit((branch) => branch.scan(options, permit))
  }

  /** Writes all committed data to the store, which shortens the log and the next start. */
  async checkpoint(): Promise<void> {
    this.#checkUsable()
    await this.#checkpoints.now()
  }

  /** The disk is full except for the space reserved for decisions, so every new write would vote abort. */
  get spaceLow(): boolean {
    return this.#log.spaceLow
  }

  /** The number of transactions that hold or wait for locks. */
  get transactions(): number {
    return this.#branches.locks.owners
  }

  /** Size of the log on disk. */
  get logBytesOnDisk(): number {
    return this.#log.bytesOnDisk
  }

  /** Rolls back open branches, and closes log and data. Branches in doubt stay in doubt after the next `open`. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#branches.dropAll('was rolled back because the participant is closing')
    await this.#checkpoints.idle()
    await this.#log.close()
    await this.#log.data.store.close()
  }

  async #committed(txid: Txid): Promise<{ readonly kind: 'done' }> {
    const durable = this.#log.append({ kind: 'committed', txid })
    // The coordinators have the decision on disk, so others may see the effects before they are on this disk. After a
    // crash, this branch is in doubt again with its locks, and transactions that saw its effects come later in the log.
    this.#branches.release(txid, 'is committed')
    hit('kv.commit.written', txid)
    await durable
    return { kind: 'done' }
  }

  /** Runs a read as its own transaction, so that it queues for locks and takes part in deadlock detection. */
  async #autocommit<T>(read: (branch: KvBranch) => Promise<T>): Promise<T> {
    this.#checkUsable()
    const branch = this.#branches.open(makeTxid(this.#clock.wallMs(), this.#random()), 0)
    try {
      return await read(branch)
    } finally {
      this.#branches.drop(branch.txid, 'has ended')
    }
  }

  #inDoubtRows(): PreparedRow[] {
    return [...this.#log.state.inDoubt.values()].filter(({ txid }) => !this.#voting.isWriting(txid))
  }

  #checkUsable(): void {
    if (this.#failure !== undefined) throw this.#failure
    if (this.#closing !== undefined) throw new KvClosedError()
  }

  /** After a failure of log or data: acknowledges nothing more, and rejects all waiting callers. */
  #fail(error: Error): void {
    this.#failure = error
    this.#branches.dropAll('was rolled back because the participant failed')
  }
}
