import { channel } from 'node:diagnostics_channel'
import { type Clock, type Logger, type Timer, waitAtMost } from '../../base/index.ts'
import { type AnyResource, type DecisionStore, detached, PoolWatch } from '../../databases/sql/index.ts'
import type { UnresolvedBranch } from './branch-resolver.ts'
import { CleanUps } from './clean-ups.ts'
import { DatabaseScanner, SILENT_MS } from './database-scanner.ts'
import type { Decisions } from './decisions.ts'
import { InquiryQueue } from './inquiry-queue.ts'
import type { DecidingSettings } from './options.ts'
import { type Obstacle, ObstacleLog, problemsOf, type RecoveryProblem } from './problems.ts'
import { busyPauseMs, busyTransactions, isWaiting, SCANS, waitingPauseMs } from './scan-schedule.ts'

/** Publishes a `RecoveryStatus` after each scan. */
export const RECOVERY_CHANNEL = 'concordat:recovery'
const statuses = channel(RECOVERY_CHANNEL)

export interface RecoveryStatus {
  /** The name of the deciding database. */
  readonly decideIn: string
  readonly oldestInDoubtMs: number
  /** Those that need an operator. */
  readonly problems: readonly RecoveryProblem[]
}

/** The result of `Concordat.resolve()`. */
export interface ResolveReport {
  /** The number of branches that it committed. */
  readonly committed: number
  readonly rolledBack: number
  /** The branches that are still prepared. Leaves out those that were prepared during the call. */
  readonly inDoubt: readonly UnresolvedBranch[]
  /** The names of the databases whose branches could not be listed. */
  readonly unavailable: readonly string[]
  /** The number of old decisions and expired keys that it deleted. */
  readonly deleted: number
  /** What prevented it from finishing its work. */
  readonly problems: readonly RecoveryProblem[]
}

export interface RecoveryParts {
  readonly settings: DecidingSettings
  readonly store: DecisionStore
  readonly decisions: Decisions
  readonly clock: Clock
  readonly random: () => number
  readonly logger: Logger
}

/** Decides when a process looks for abandoned branches, and when it deletes old rows. No timer of it keeps the process alive. */
export class Recovery {
  readonly #parts: RecoveryParts
  /** None if the application has a single database, which prepares nothing. */
  readonly #scanners: readonly DatabaseScanner[]
  readonly #cleanUps: CleanUps
  readonly #log: ObstacleLog
  readonly #busyTransactions: number
  readonly #unobserve: readonly ((() => void) | undefined)[]
  /** One for all databases, so that the pools of an idle script are empty at the same time, and it exits. */
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY
  #cleanUp: Promise<unknown> | undefined
  #cleanUpDueMs: number
  #returnsAtCleanUp = 0
  #transactions = 0
  #transactionsAtTimer = 0
  #isClosed = false

  constructor(parts: RecoveryParts) {
    const { settings, decisions, clock, logger } = parts
    const { decideIn, resources, keepMs } = settings
    const isClosed = (): boolean => this.#isClosed
    const inquiries = new InquiryQueue(decisions, isClosed, parts.settings.decideIn.sessionsMax)
    const shared = { decideIn: decideIn.name, inquiries, clock, logger, onChange: () => this.#onChange() }
    const scanned = resources.length > 1 ? resources : []
    const answering = (): readonly AnyResource<unknown>[] =>
      resources.filter((_, index) => this.#scanners[index]?.isAnswering !== false)
    this.#parts = parts
    this.#scanners = scanned.map((resource) => new DatabaseScanner({ ...shared, resource }))
    this.#cleanUps = new CleanUps({ ...parts, answering, isClosed, onDamage: shared.onChange })
    this.#log = new ObstacleLog(clock, logger)
    this.#busyTransactions = busyTransactions(resources.length)
    this.#unobserve = scanned.map((resource) => Recovery.#observe(resource, new WeakRef(this)))
    this.#cleanUpDueMs = clock.monotonicMs() + Math.min(SCANS.activeMs, keepMs)
    this.#schedule(SCANS.firstMs)
  }

  /** The age of the oldest branch that recovery left prepared. Where it can't look for branches, the time since which it can't. */
  get oldestInDoubtMs(): number {
    const nowMs = this.#parts.clock.monotonicMs()
    const ages = [
      ...this.#inDoubt.map(({ ageMs }) => ageMs),
      ...this.#scanners.map(({ failingSinceMs = nowMs }) => nowMs - failingSinceMs),
    ]
    return Math.round(ages.reduce((a, b) => Math.max(a, b), this.#cleanUps.oldestUnverifiedMs))
  }

  transactionBegan(): void {
    const count = ++this.#transactions
    if (count === this.#transactionsAtTimer + 1) this.#schedule(Math.min(SCANS.activeMs, this.#cleanUps.everyMs))
    if (count % this.#busyTransactions === 0) this.requestScans()
  }

  /** A statement has been running for `runningMs`. It may be waiting for the lock of an abandoned branch. */
  statementRuns(database: string, runningMs: number): void {
    const scanner = this.#scanners.find(({ resource }) => resource.name === database)
    if (scanner === undefined || !isWaiting(runningMs, scanner.roundTripMs)) return
    scanner.request(waitingPauseMs(scanner.resource.kind))
    this.requestScans()
  }

  /** The process is busy, or waits for a branch that may be abandoned. */
  requestScans(): void {
    for (const scanner of this.#scanners) scanner.request(busyPauseMs(scanner.resource.kind, this.#scanners.length))
  }

  async resolve(): Promise<ResolveReport> {
    const [committed, rolledBack] = [this.#ended('committed'), this.#ended('rolledBack')]
    const scans = Promise.all(this.#scanners.map((scanner) => scanner.resolve()))
    try {
      // A job may be stopped before a silent database times out.
      const isLate = (await waitAtMost(this.#parts.clock, SILENT_MS + 1, scans)) === undefined
      const early = isLate ? await this.#cleanUps.run().catch(() => 0) : 0
      await scans
      const found = {
        committed: this.#ended('committed') - committed,
        rolledBack: this.#ended('rolledBack') - rolledBack,
        inDoubt: this.#inDoubt,
        unavailable: this.#scanners
          .filter((each) => each.failingSinceMs !== undefined)
          .map((each) => each.resource.name),
      }
      return { ...found, deleted: early + (await this.#cleanUps.run()), problems: problemsOf(this.#obstacles) }
    } finally {
      this.#onChange()
    }
  }

  /** Resolves when the running statements have ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    for (const unobserve of this.#unobserve) unobserve?.()
    await Promise.all([...this.#scanners.map((scanner) => scanner.close()), this.#cleanUp])
  }

  get #inDoubt(): readonly UnresolvedBranch[] {
    return this.#scanners.flatMap(({ resolver }) => resolver.inDoubt)
  }

  get #obstacles(): readonly Obstacle[] {
    return [...this.#scanners, this.#cleanUps].flatMap(({ obstacles }) => obstacles)
  }

  #ended(how: 'committed' | 'rolledBack'): number {
    return this.#scanners.reduce((count, { resolver }) => count + resolver.ended[how], 0)
  }

  #onChange(): void {
    if (this.#isClosed) return
    const obstacles = this.#obstacles
    this.#log.note(obstacles)
    if (this.#inDoubt.some(({ reason }) => reason === 'running' || reason === 'unavailable'))
      this.#schedule(SCANS.activeMs)
    if (!statuses.hasSubscribers) return
    statuses.publish({
      decideIn: this.#parts.settings.decideIn.name,
      oldestInDoubtMs: this.oldestInDoubtMs,
      problems: problemsOf(obstacles.filter(({ needsOperator }) => needsOperator)),
    } satisfies RecoveryStatus)
  }

  /** Scans all databases after `delayMs`, unless that is due earlier. */
  #schedule(delayMs: number): void {
    const { clock } = this.#parts
    const dueMs = clock.monotonicMs() + delayMs
    if (this.#isClosed || dueMs >= this.#dueMs) return
    if (this.#timer !== undefined) clock.cancel(this.#timer)
    this.#dueMs = dueMs
    this.#timer = Recovery.#after(clock, delayMs, new WeakRef(this))
  }

  /** The reference is weak, so that the instances which a hot reload abandons stop scanning. */
  static #after(clock: Clock, delayMs: number, weak: WeakRef<Recovery>): Timer {
    return detached(() =>
      clock.after(delayMs, () => {
        const recovery = weak.deref()
        if (recovery !== undefined) recovery.#onTimer()
      }),
    )
  }

  /** Statements outside of transactions. The reference is weak for the same reason. */
  static #observe(resource: AnyResource<unknown>, weak: WeakRef<Recovery>): (() => void) | undefined {
    const { name } = resource
    return PoolWatch.of(resource)?.statements.observe((runningMs) => weak.deref()?.statementRuns(name, runningMs))
  }

  #onTimer(): void {
    const { clock, random } = this.#parts
    const nowMs = clock.monotonicMs()
    const isIdle = this.#transactions === this.#transactionsAtTimer
    this.#transactionsAtTimer = this.#transactions
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#schedule((isIdle ? SCANS.idleMs : SCANS.activeMs) * (1 - random() / 5))
    for (const scanner of this.#scanners) scanner.scan()
    if (this.#scanners.length === 0) this.#onChange()
    // A process that only loads the application, such as a build, must not create the tables.
    if (this.#transactions === 0 || this.#cleanUp !== undefined) return
    const { everyMs } = this.#cleanUps
    // A database that was away may have failed over, and the clean-up finds what it has lost.
    const returns = this.#scanners.reduce((count, scanner) => count + scanner.returns, 0)
    const isDisturbed = returns > this.#returnsAtCleanUp || this.#cleanUps.obstacles.some((each) => !each.needsOperator)
    const isEarly = isDisturbed && this.#parts.settings.resources.some(({ inDoubt }) => inDoubt.witnesses)
    if (!isEarly && nowMs < this.#cleanUpDueMs) return
    this.#returnsAtCleanUp = returns
    this.#cleanUpDueMs = nowMs + everyMs
    this.#cleanUp = this.#cleanUps.runInTurn(isEarly ? Math.min(everyMs, SCANS.activeMs / 2) : everyMs).then(() => {
      this.#cleanUp = undefined
      this.#onChange()
    })
  }
}
