import type { Clock } from '../../base/index.ts'
import type { AnyResource, DecisionStore } from '../../databases/sql/index.ts'
import { Cleaner, type Unverified } from './cleaner.ts'
import { DECIDING_CLUSTER, type DecidingSettings } from './options.ts'
import { type Failure, failedAgain, type Obstacle, obstacleOf } from './problems.ts'

const CLEAN_UP_MS = 60_000
/** The time that replicas with other `resources` get to delete an expired row, before it is reported. */
const OVERDUE_MS_MAX = 600_000

export interface CleanUpsParts {
  readonly settings: DecidingSettings
  readonly store: DecisionStore
  readonly clock: Clock
  readonly random: () => number
  /** The databases that answer. The rows of the others are kept. */
  readonly answering: () => readonly AnyResource<unknown>[]
  readonly isClosed: () => boolean
}

/** Deletes old commit rows, claims and witness rows, and remembers what prevented that. */
export class CleanUps {
  readonly everyMs: number
  readonly #parts: CleanUpsParts
  #failure: Failure | undefined
  /** By database. */
  readonly #witnessFailures = new Map<string, Failure>()
  #unverified: readonly Unverified[] = []

  constructor(parts: CleanUpsParts) {
    this.#parts = parts
    this.everyMs = Math.min(CLEAN_UP_MS, parts.settings.keepMs)
  }

  /** The age of the oldest overdue transaction whose branch this process can't look for; 0 if there is none. */
  get oldestUnverifiedMs(): number {
    const nowMs = this.#parts.clock.wallMs()
    return Math.max(0, ...this.#overdue.map(({ oldestMs }) => nowMs - oldestMs))
  }

  get obstacles(): readonly Obstacle[] {
    const { decideIn } = this.#parts.settings
    return [
      ...[...this.#witnessFailures].map(([name, failure]) => obstacleOf('cleanUp', name, failure)),
      ...(this.#failure === undefined ? [] : [obstacleOf('cleanUp', decideIn.name, this.#failure)]),
      ...this.#overdue.map(obstacleOfUnverified),
    ]
  }

  /** Never rejects. Taking turns only saves work. */
  async runInTurn(): Promise<void> {
    const { store, settings, clock } = this.#parts
    // Such a process must notice when its problem is gone, and must not use up the turn of one that can do the work.
    const isHindered = this.#unverified.length + this.#witnessFailures.size > 0 || this.#failure !== undefined
    try {
      const needsTurn = settings.resources.length > 1 && !isHindered
      if (needsTurn && !(await store.transact((tables) => tables.takeTurn(this.everyMs)))) return
    } catch (thrown) {
      if (store.isLockTimeout?.(thrown) !== true) this.#failure = failedAgain(undefined, thrown, clock.monotonicMs())
      return
    }
    await this.run().catch(() => {})
  }

  /**
   * @returns the number of deleted commit rows
   * @throws the errors of the decision tables, except for a lock timeout
   */
  async run(): Promise<number> {
    const databases = this.#parts.answering()
    const witnesses = Promise.all(databases.map((each) => this.#deleteWitnessRows(each)))
    try {
      return this.#parts.settings.resources.length > 1 ? await this.#deleteDecisions() : 0
    } finally {
      await witnesses
    }
  }

  get #overdue(): readonly Unverified[] {
    const { keepMs } = this.#parts.settings
    const overdueMs = keepMs + Math.min(keepMs, OVERDUE_MS_MAX)
    return this.#unverified.filter(({ oldestMs, seenMs }) => seenMs - oldestMs >= overdueMs)
  }

  async #deleteDecisions(): Promise<number> {
    const { store, clock } = this.#parts
    const cleaner = new Cleaner(this.#parts)
    try {
      await cleaner.cleanUp()
      this.#failure = undefined
      this.#unverified = cleaner.unverified
    } catch (thrown) {
      this.#failure = failedAgain(this.#failure, thrown, clock.monotonicMs())
      if (store.isLockTimeout?.(thrown) !== true) throw thrown
    }
    return cleaner.deleted
  }

  /** Also a transaction in a single MySQL database writes a witness row. */
  async #deleteWitnessRows({ name, inDoubt }: AnyResource<unknown>): Promise<void> {
    const { settings, clock, isClosed } = this.#parts
    try {
      if (!isClosed()) await inDoubt.forgetEvidence(DECIDING_CLUSTER, Math.floor(clock.wallMs()) - settings.keepMs)
      this.#witnessFailures.delete(name)
    } catch (thrown) {
      this.#witnessFailures.set(name, failedAgain(this.#witnessFailures.get(name), thrown, clock.monotonicMs()))
    }
  }
}

function obstacleOfUnverified({ resource, why, oldestMs }: Unverified): Obstacle {
  const start = `commit rows since ${new Date(oldestMs).toISOString()} name the database "${resource}", where their branches may still be prepared`
  const shared = { resource, needsOperator: true }
  if (why === 'standby')
    return {
      ...shared,
      kind: 'listing',
      message: `${start}, and this process reaches a standby. Connect it to the primary`,
    }
  const message = `${start}, and it is not among the resources of this process. Run a replica that has it, or call resolve() in one`
  return { ...shared, kind: 'unknownDatabase', message }
}
