import { channel } from 'node:diagnostics_channel'
import { type Clock, type Logger, sleep, type Timer, toError } from '../../base/index.ts'
import { type DecisionStore, detached } from '../../databases/sql/index.ts'
import { BranchResolver, GRACE_MS, type Scan, type UnresolvedBranch } from './branch-resolver.ts'
import { Cleaner } from './cleaner.ts'
import type { Decisions } from './decisions.ts'
import { DECIDING_CLUSTER, type DecidingSettings } from './options.ts'

/** After the first transaction of a short-lived process. */
const FIRST_SCAN_MS = 200
const SCAN_MS = 5_000
/** A process that has begun this many transactions since its last round scans sooner: a listing is little beside them. */
const BUSY_TRANSACTIONS = 10
const BUSY_SCAN_MS = 1_000
/** Longer than `pg` keeps an idle connection, so that a script which forgot to close its pools still exits. */
const IDLE_SCAN_MS = 15_000
/** The shortest pause between scans while statements wait for locks. */
const URGENT_SCAN_MS = 250
const CLEAN_UP_MS = 60_000
/** Cleaners lock the same rows and wait only briefly, so only this many lock timeouts in a row are a problem. */
const LOCK_TIMEOUTS_MAX = 5

/** Publishes a `RecoveryStatus` after each round. */
export const RECOVERY_CHANNEL = 'concordat:recovery'
const rounds = channel(RECOVERY_CHANNEL)

export interface RecoveryStatus {
  /** The name of the deciding database. */
  readonly decideIn: string
  readonly oldestInDoubtMs: number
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
  readonly #resolver: BranchResolver
  readonly #cleaner: Cleaner
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY
  /** Rounds run one at a time. */
  #round: Promise<unknown> | undefined
  #cleanUp: Promise<unknown> | undefined
  #cleanUpDueMs: number
  #lockTimeouts = 0
  #scannedMs = Number.NEGATIVE_INFINITY
  #inDoubt: readonly UnresolvedBranch[] = []
  #hasRunTransactions = false
  #transactionsSinceRound = 0
  #isClosed = false

  constructor(parts: RecoveryParts) {
    const { settings, store, decisions, clock, logger } = parts
    const { resources, keepMs } = settings
    const isClosed = (): boolean => this.#isClosed
    this.#parts = parts
    this.#resolver = new BranchResolver({ decisions, resources, clock, logger, isClosed })
    this.#cleaner = new Cleaner({ store, resources, keepMs, clock, isClosed })
    this.#cleanUpDueMs = clock.monotonicMs() + Math.min(SCAN_MS, keepMs)
    this.#schedule(FIRST_SCAN_MS)
  }

  /** The age of the oldest branch that the last round left prepared; 0 if there was none. */
  get oldestInDoubtMs(): number {
    const sinceMs = this.#parts.clock.monotonicMs() - this.#scannedMs
    return this.#inDoubt.reduce((oldestMs, { ageMs }) => Math.max(oldestMs, Math.round(ageMs + sinceMs)), 0)
  }

  transactionBegan(): void {
    const count = ++this.#transactionsSinceRound
    this.#hasRunTransactions = true
    if (count === 1) this.#schedule(SCAN_MS)
    if (count === BUSY_TRANSACTIONS) this.#scheduleAfterLastRound(BUSY_SCAN_MS)
  }

  /** A statement waits for a lock, which may be that of an abandoned branch. */
  statementWaits(): void {
    this.#scheduleAfterLastRound(URGENT_SCAN_MS)
  }

  async resolve(): Promise<ResolveReport> {
    await this.#round
    const { committed, rolledBack, inDoubt, unavailable } = await this.#startRound()
    return { committed, rolledBack, inDoubt, unavailable, deleted: await this.#deleteOldRows() }
  }

  /** Resolves when the running statements have ended. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
    await Promise.all([this.#round, this.#cleanUp])
  }

  get #hasOtherDatabases(): boolean {
    return this.#parts.settings.resources.length > 1
  }

  #scheduleAfterLastRound(pauseMs: number): void {
    this.#schedule(Math.max(0, this.#scannedMs + pauseMs - this.#parts.clock.monotonicMs()))
  }

  /** Starts a round after `delayMs`, unless one is due earlier. A running round schedules the next one itself. */
  #schedule(delayMs: number): void {
    const { clock } = this.#parts
    const dueMs = clock.monotonicMs() + delayMs
    if (this.#isClosed || this.#round !== undefined || dueMs >= this.#dueMs) return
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

  #onTimer(): void {
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#round === undefined) void this.#startRound()
    // A process that only loads the application, such as a build, must not create the tables.
    if (!this.#hasRunTransactions || nowMs < this.#cleanUpDueMs) return
    this.#cleanUpDueMs = nowMs + this.#cleanUpEveryMs
    this.#cleanUp ??= this.#cleanUpInTurn().finally(() => {
      this.#cleanUp = undefined
    })
  }

  #startRound(): Promise<Scan> {
    const { clock, random, settings } = this.#parts
    const round = this.#scanTwice().then((scan) => {
      if (this.#round === round) this.#round = undefined
      this.#dueMs = Number.POSITIVE_INFINITY
      this.#scannedMs = clock.monotonicMs()
      // A database that does not answer still has the branches that it had.
      this.#inDoubt = [...scan.inDoubt, ...this.#inDoubt.filter(({ resource }) => scan.unavailable.includes(resource))]
      rounds.publish({
        decideIn: settings.decideIn.name,
        oldestInDoubtMs: this.oldestInDoubtMs,
      } satisfies RecoveryStatus)
      const isQuiet =
        this.#transactionsSinceRound === 0 &&
        this.#inDoubt.every(({ reason }) => reason === 'foreign' || reason === 'otherHistory')
      this.#transactionsSinceRound = 0
      this.#schedule((isQuiet ? IDLE_SCAN_MS : SCAN_MS) * (1 - random() / 5))
      return scan
    })
    this.#round = round
    return round
  }

  /** Under load every listing has young branches, so only one further scan waits for them. */
  async #scanTwice(): Promise<Scan> {
    if (!this.#hasOtherDatabases) return NOTHING
    const first = await this.#resolver.scan()
    if (!first.hasYoungBranches) return first
    await sleep(this.#parts.clock, GRACE_MS + 1)
    if (this.#isClosed) return first
    const second = await this.#resolver.scan()
    return {
      ...second,
      committed: first.committed + second.committed,
      rolledBack: first.rolledBack + second.rolledBack,
    }
  }

  get #cleanUpEveryMs(): number {
    return Math.min(CLEAN_UP_MS, this.#parts.settings.keepMs)
  }

  /** Taking turns only saves work. */
  async #cleanUpInTurn(): Promise<void> {
    const { store, logger } = this.#parts
    try {
      const everyMs = this.#cleanUpEveryMs
      if (!this.#hasOtherDatabases || (await store.transact((tables) => tables.takeTurn(everyMs))))
        await this.#deleteOldRows()
      this.#lockTimeouts = 0
    } catch (thrown) {
      if (store.isLockTimeout?.(thrown) === true && ++this.#lockTimeouts < LOCK_TIMEOUTS_MAX) return
      logger.warn({ err: toError(thrown) }, 'old decisions could not be deleted')
    }
  }

  async #deleteOldRows(): Promise<number> {
    const { settings, clock, logger } = this.#parts
    const deleted = this.#hasOtherDatabases ? await this.#cleaner.cleanUp() : 0
    // Witness rows: also a transaction in a single MySQL database writes one.
    const beforeMs = Math.floor(clock.wallMs()) - settings.keepMs
    for (const { name, inDoubt } of settings.resources) {
      if (this.#isClosed) break
      await inDoubt
        .forgetEvidence(DECIDING_CLUSTER, beforeMs)
        .catch((thrown) =>
          logger.warn({ resource: name, err: toError(thrown) }, 'old witness rows could not be deleted'),
        )
    }
    return deleted
  }
}

const NOTHING: Scan = { committed: 0, rolledBack: 0, inDoubt: [], unavailable: [], hasYoungBranches: false }
