import {
  type Clock,
  type ClusterId,
  ConcordatError,
  type Gid,
  isExecution,
  type Logger,
  makeGid,
  type Prng,
  resendDelayMs,
  type Timer,
  toError,
  warn,
  withinTime,
} from '../../base/index.ts'
import { type PreparedBranch, ResourceUnavailableError } from '../../databases/sql/index.ts'
import { databaseOf } from '../../protocol/index.ts'
import type { OverdueBranch, RemoteParticipant } from '../commit/index.ts'
import { BranchSettler, type ResolverCoordinator } from './branch-settler.ts'
import { LastListing } from './last-listing.ts'
import { LostBranches } from './lost-branches.ts'
import type { Orphans } from './orphans.ts'
import type { ResolverOptions } from './resolver-options.ts'
import type { ResolverResourceStatus } from './resolver-status.ts'

export interface InDoubtScannerParts {
  readonly remote: RemoteParticipant
  readonly coordinator: ResolverCoordinator
  readonly orphans: Pick<Orphans, 'scanned' | 'evidenceBoundMs'>
  readonly clusterId: ClusterId
  readonly clock: Clock
  readonly prng: Prng
  readonly options: ResolverOptions
  readonly logger: Logger
}

/** Scan times are rounded up to this, so that a hundred lost connections cause only a few scans. */
const QUANTUM_MS = 100
/** A failure that lasts longer than a restart or an ordinary failover needs an operator. */
const TRANSIENT_MS_MAX = 30_000

/**
 * Scans one participant for branches that their application does not finish. Each participant has its own scanner, so
 * one that is down delays no other.
 */
export class InDoubtScanner {
  readonly listing: LastListing
  readonly #parts: InDoubtScannerParts
  readonly #settler: BranchSettler
  readonly #lost: LostBranches | undefined
  readonly #durations = new InDoubtDurations()
  /** When each branch was first seen, for databases that do not record times (XA). */
  #firstSeenMs = new Map<Gid, number>()
  /** Undefined before the first successful scan, and after a failed one. */
  #inDoubtCount: number | undefined
  /** The age of the oldest branch, and when it had that age. */
  #oldest = { ageMs: 0, atMs: 0 }
  #error: { readonly message: string; readonly sinceMs: number; readonly isReported: boolean } | undefined
  #lastScanMs: number | undefined
  #lastForgottenMs = Number.NEGATIVE_INFINITY
  #failures = 0
  #running = false
  /** When this leadership began. */
  #startedMs = 0
  #scanning = false
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY
  /** The times of requested scans, besides the periodic ones. */
  readonly #wanted = new Set<number>()
  /** The callers of `scanAgain` whose scan has not begun. */
  readonly #waiters: (() => void)[] = []

  constructor(parts: InDoubtScannerParts) {
    this.#parts = parts
    this.listing = new LastListing(parts.clock, parts.options)
    const bounded = <T>(call: Promise<T>): Promise<T> => this.#bounded(call)
    const rows = parts.remote.ended?.witnesses
    this.#settler = new BranchSettler({ ...parts, bounded })
    this.#lost = rows && new LostBranches({ ...parts, resource: this.name, rows, bounded })
  }

  get name(): string {
    return this.#parts.remote.name
  }

  /** Scans now, again after the grace time of the branches found, and then periodically. */
  start(): void {
    this.#running = true
    this.#startedMs = this.#parts.clock.monotonicMs()
    this.#failures = 0
    this.#inDoubtCount = undefined
    this.listing.reset()
    this.#settler.reset()
    this.#lost?.reset()
    this.alert()
  }

  /** Stops scanning. A call that is in progress is not interrupted, because it carries out a decision. */
  stop(): void {
    this.#running = false
    this.#wanted.clear()
    this.#disarm()
    for (const resolve of this.#waiters.splice(0)) resolve()
  }

  /**
   * A branch may have been left behind just now: scans at once (for databases that do not record times) and after the
   * grace time.
   */
  alert(delayMs = 0): void {
    if (!this.#running) return
    const atMs = this.#parts.clock.monotonicMs() + delayMs
    this.#want(atMs)
    this.#want(atMs + this.#parts.options.graceMs + QUANTUM_MS)
  }

  /** Only databases have strays. The delay lets many transactions share a scan. */
  expectStrays(): void {
    if (this.#parts.remote.ended !== undefined) this.alert(QUANTUM_MS)
  }

  /** Resolves when a scan that begins after this call has ended, or when scanning has stopped. */
  async scanAgain(): Promise<void> {
    if (!this.#running) return
    this.#want(this.#parts.clock.monotonicMs())
    return new Promise((resolve) => this.#waiters.push(resolve))
  }

  status(): ResolverResourceStatus {
    const nowMs = this.#parts.clock.monotonicMs()
    const since = (ms: number | undefined) => (ms === undefined ? undefined : nowMs - ms)
    return {
      name: this.name,
      inDoubtCount: this.#inDoubtCount,
      oldestMs: !this.#inDoubtCount ? undefined : this.#oldest.ageMs + nowMs - this.#oldest.atMs,
      error: this.#error?.message,
      errorAgeMs: since(this.#error?.sinceMs),
      scanAgeMs: since(this.#lastScanMs),
      settledCount: this.#durations.count,
      recentDoubtMs: this.#durations.recent(),
    }
  }

  #want(atMs: number): void {
    this.#wanted.add(Math.ceil(atMs / QUANTUM_MS) * QUANTUM_MS)
    // While the resource fails, scans follow its back-off.
    if (!this.#scanning && this.#failures === 0) this.#arm(Math.min(atMs, this.#dueMs))
  }

  #arm(atMs: number): void {
    const { clock } = this.#parts
    this.#disarm()
    this.#dueMs = atMs
    this.#timer = clock.after(Math.max(0, atMs - clock.monotonicMs()), () => void this.#run())
  }

  #disarm(): void {
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    this.#timer = undefined
    this.#dueMs = Number.POSITIVE_INFINITY
  }

  async #run(): Promise<void> {
    this.#disarm()
    if (this.#scanning) return
    this.#scanning = true
    const startedMs = this.#parts.clock.monotonicMs()
    const waiters = this.#waiters.splice(0)
    let more = false
    try {
      more = await this.#scan(startedMs)
      this.#recovered()
    } catch (thrown) {
      this.#failed(toError(thrown))
    }
    this.#scanning = false
    this.#lastScanMs = startedMs
    if (this.#running) this.#arm(this.#nextScanMs(startedMs, more || this.#waiters.length > 0))
    for (const resolve of waiters) resolve()
  }

  #nextScanMs(startedMs: number, more: boolean): number {
    const { clock, options, prng } = this.#parts
    const nowMs = clock.monotonicMs()
    // This scan satisfies the requests that were made before it began.
    for (const atMs of this.#wanted) if (atMs <= startedMs + QUANTUM_MS) this.#wanted.delete(atMs)
    if (this.#failures > 0) {
      const limits = { resendMinMs: options.retryMinMs, resendMaxMs: options.retryMaxMs }
      return nowMs + resendDelayMs(this.#failures - 1, prng, limits)
    }
    if (more) return nowMs + QUANTUM_MS
    return Math.min(nowMs + options.scanMs, ...this.#wanted)
  }

  /** Returns true when another scan is needed soon. */
  async #scan(startedMs: number): Promise<boolean> {
    const { remote, coordinator, clusterId, options } = this.#parts
    const found = await this.#bounded(remote.inDoubt(clusterId)).catch((thrown: unknown) => {
      this.#inDoubtCount = undefined
      this.listing.failed()
      throw thrown
    })
    const all = found.filter(({ txid, branch }) => !coordinator.executions.awaitsCaller(txid, branch))
    const listed = all.filter(({ cluster }) => cluster === clusterId)
    const ages = this.#agesOf(found)
    this.#updateStatus(listed, ages)
    this.listing.succeeded(all, ages)
    this.#noteOrphans(all, ages)
    const due = listed.filter(({ gid }) => ages.get(gid)! >= options.graceMs)
    const gids = new Set(listed.map(({ gid }) => `${gid}`))
    const ended = this.#endedBranches(gids, startedMs)
    // Not awaited: prepared branches must not wait for it.
    void this.#lost?.check(gids)
    const errors: Error[] = []
    const work = [
      ...due.map((branch) => () => this.#settlePrepared(branch, ages.get(branch.gid)!)),
      ...ended.map(
        ([transaction, record]) =>
          () =>
            this.#settler.verifyEnded(transaction, record),
      ),
    ]
    await forEachLimited(work, options.concurrency, (task) => this.#attempt(task, errors))
    if (errors[0] !== undefined) throw errors[0]
    await this.#forgetEvidence()
    return ended.length >= options.endedBranchesMax
  }

  /** An error of one branch does not delay the others, but an unreachable database does. Returns false to stop. */
  async #attempt(task: () => Promise<void>, errors: Error[]): Promise<boolean> {
    if (!this.#running) return false
    try {
      await task()
      return true
    } catch (thrown) {
      errors.push(toError(thrown))
      return !(thrown instanceof ResourceUnavailableError)
    }
  }

  async #settlePrepared(branch: PreparedBranch, ageMs: number): Promise<void> {
    const foundMs = this.#parts.clock.monotonicMs()
    // However long the election took, a commit request that waited for this leader may arrive only now. So an abort is
    // presumed only after its client had the grace time to reach this leader.
    // An execution stays prepared during its caller's callback, so a caller also gets that time to reconnect.
    const leftMs = isExecution(branch.branch) ? this.#parts.coordinator.running.leftMs(branch.txid) : undefined
    const mayPresume = foundMs - Math.max(this.#startedMs, leftMs ?? this.#startedMs) >= this.#parts.options.graceMs
    if (!(await this.#settler.settlePrepared(branch, mayPresume))) return
    if (this.#inDoubtCount !== undefined) this.#inDoubtCount--
    this.listing.ended(branch.gid)
    this.#durations.add(ageMs + this.#parts.clock.monotonicMs() - foundMs)
  }

  /** How long each branch has been prepared. */
  #agesOf(listed: readonly PreparedBranch[]): Map<Gid, number> {
    const nowMs = this.#parts.clock.monotonicMs()
    const firstSeenMs = new Map<Gid, number>()
    const ages = new Map<Gid, number>()
    for (const { gid, ageMs } of listed) {
      const seenMs = this.#firstSeenMs.get(gid) ?? nowMs
      firstSeenMs.set(gid, seenMs)
      // A negative age means that the database's clock was set back. Then this process's own time counts.
      ages.set(gid, ageMs !== undefined && ageMs >= 0 ? ageMs : nowMs - seenMs)
    }
    this.#firstSeenMs = firstSeenMs
    return ages
  }

  /** Updates the status. */
  #updateStatus(listed: readonly PreparedBranch[], ages: ReadonlyMap<Gid, number>): void {
    this.#inDoubtCount = listed.length
    const ageMs = listed.reduce((oldestMs, { gid }) => Math.max(oldestMs, ages.get(gid)!), 0)
    this.#oldest = { ageMs, atMs: this.#parts.clock.monotonicMs() }
  }

  /**
   * Reports the branches that this log can't decide, and scans again when the next one is old enough to be an orphan.
   */
  #noteOrphans(all: readonly PreparedBranch[], ages: ReadonlyMap<Gid, number>): void {
    if (!this.#running) return
    const { coordinator, clusterId, orphans, options, clock } = this.#parts
    const undecidable = all
      .filter(({ cluster, txid }) => cluster !== clusterId || coordinator.needsOperator(txid))
      .map((branch) => ({ ...branch, preparedMs: ages.get(branch.gid)! }))
    const waitMs = orphans.scanned(this.name, undecidable)
    if (waitMs < options.scanMs) this.#want(clock.monotonicMs() + waitMs + QUANTUM_MS)
  }

  /**
   * Decided branches that were not acknowledged within the grace time and are no longer prepared. They were prepared
   * before the decision, and decided before the database was asked for its list, so if they are not listed, they have
   * ended.
   */
  #endedBranches(listed: ReadonlySet<string>, listedMs: number): OverdueBranch[] {
    const { coordinator, clusterId, remote, options } = this.#parts
    if (remote.ended === undefined) return []
    const found: OverdueBranch[] = []
    for (const [transaction, record] of coordinator.overdue(listedMs - options.graceMs)) {
      if (found.length >= options.endedBranchesMax) break
      if (databaseOf(record) !== remote.name) continue
      if (!listed.has(makeGid(clusterId, transaction.txid, record.branch))) found.push([transaction, record])
    }
    return found
  }

  async #forgetEvidence(): Promise<void> {
    const { clock, options, coordinator, remote, clusterId } = this.#parts
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#lastForgottenMs < options.forgetEvidenceMs || !coordinator.isLeading) return
    const orphansMs = this.#parts.orphans.evidenceBoundMs()
    if (orphansMs === 0) return
    this.#lastForgottenMs = nowMs
    const boundMs = Math.min(coordinator.evidenceBoundMs(), orphansMs)
    if (boundMs > 0 && remote.ended !== undefined) await this.#bounded(remote.ended.forgetEvidence(clusterId, boundMs))
  }

  #bounded<T>(call: Promise<T>): Promise<T> {
    const { clock, options } = this.#parts
    return withinTime(clock, options.callTimeoutMs, call, () => {
      return new ResourceUnavailableError(this.name, `it did not answer within ${options.callTimeoutMs} ms`)
    })
  }

  #recovered(): void {
    if (this.#error !== undefined) this.#parts.logger.info({ resource: this.name }, 'the resource is available again')
    this.#error = undefined
    this.#failures = 0
  }

  /** An embedded coordinator has no status page, so what needs an operator is reported once without a logger too. */
  #failed(error: Error): void {
    const { logger, clock } = this.#parts
    const [before, nowMs] = [this.#error, clock.monotonicMs()]
    const sinceMs = before?.sinceMs ?? nowMs
    const known = error instanceof ConcordatError ? error : undefined
    const details = { resource: this.name, code: known?.code, err: error }
    const mustReport =
      before?.isReported !== true && (known?.retryable === false || nowMs - sinceMs >= TRANSIENT_MS_MAX)
    if (mustReport) warn(logger, details, `the resolver cannot settle branches in "${this.name}": ${error.message}`)
    else if (before?.message !== error.message) logger.warn(details, 'the resolver cannot settle branches here')
    // A branch that this user may not end is no reason to look less often for the others.
    this.#failures = known?.retryable === false && this.#inDoubtCount !== undefined ? 0 : this.#failures + 1
    this.#error = { message: error.message, sinceMs, isReported: mustReport || before?.isReported === true }
  }
}

/**
 * Runs `work` for all items, at most `limit` at a time. Stops early when one call returns false.
 * Rejects with the first rejection.
 */
async function forEachLimited<T>(
  items: readonly T[],
  limit: number,
  work: (item: T) => Promise<boolean>,
): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length) {
      const item = items[next++]!
      if (!(await work(item))) next = items.length
    }
  }
  await Promise.all(Array.from({ length: Math.min(limit, items.length) }, worker))
}

const DURATIONS_KEPT = 256

/** How long settled branches had been in doubt: their number, and the latest few durations in ms. */
class InDoubtDurations {
  #count = 0
  readonly #ms: number[] = []

  /** Branches settled since the start. */
  get count(): number {
    return this.#count
  }

  add(ms: number): void {
    this.#ms[this.#count % DURATIONS_KEPT] = Math.round(ms)
    this.#count++
  }

  /** In no particular order. */
  recent(): readonly number[] {
    return [...this.#ms]
  }
}
