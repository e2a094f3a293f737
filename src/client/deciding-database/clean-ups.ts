import { type ClusterId, waitAtMost } from '../../base/index.ts'
import type { AnyResource } from '../../databases/sql/index.ts'
import { type CleanedService, Cleaner, type Unverified } from './cleaner.ts'
import { DamageSearch } from './damage-search.ts'
import type { Decider } from './decider.ts'
import type { DecidingParts } from './options.ts'
import { type Failure, failedAgain, type Obstacle, obstacleOf } from './problems.ts'
import { SCANS } from './scan-schedule.ts'
import { SILENT_MS } from './server-scanner.ts'
import type { Servers } from './servers.ts'
import type { RemoteService } from './services/remote-service.ts'
import type { Services } from './services/services.ts'

const CLEAN_UP_MS = 60_000
/** The time that replicas with other `resources` get to delete an expired row, before it is reported. */
const OVERDUE_MS_MAX = 600_000

export interface CleanUpsParts extends DecidingParts {
  readonly decider: Decider
  /** The clusters whose witness rows it deletes. */
  readonly clusters: readonly ClusterId[]
  readonly servers: Servers
  /** The databases that answer. The rows of the others are kept. */
  readonly answering: () => readonly AnyResource<unknown>[]
  readonly services: Services
  readonly answeringServices: () => readonly RemoteService[]
  readonly isClosed: () => boolean
  /** Called before the evidence of damaged transactions is deleted. */
  readonly onDamage: () => void
}

/** Deletes the old commit rows and claims of one deciding database and their witness rows, and remembers what prevented that. */
export class CleanUps {
  /** Defined while `runIfDue` runs. */
  running: Promise<void> | undefined
  readonly #parts: CleanUpsParts
  readonly #damage: DamageSearch
  #failure: Failure | undefined
  /** By database. */
  readonly #witnessFailures = new Map<string, Failure>()
  #unverified: readonly Unverified[] = []
  #dueMs: number
  #returns = 0

  constructor(parts: CleanUpsParts) {
    this.#parts = parts
    this.#damage = new DamageSearch(parts)
    this.#dueMs = parts.clock.monotonicMs() + Math.min(SCANS.activeMs, parts.settings.keepMs)
  }

  /** The age of the oldest overdue transaction whose branch this process can't look for; 0 if there is none. */
  get oldestUnverifiedMs(): number {
    const nowMs = this.#parts.clock.wallMs()
    return Math.max(0, ...this.#overdue.map(({ oldestMs }) => nowMs - oldestMs))
  }

  get obstacles(): readonly Obstacle[] {
    const { database } = this.#parts.decider
    return [
      ...this.#damage.obstacles,
      ...[...this.#witnessFailures].map(([name, failure]) => obstacleOf('cleanUp', name, failure)),
      ...(this.#failure === undefined ? [] : [obstacleOf('cleanUp', database.name, this.#failure)]),
      ...this.#overdue.map(obstacleOfUnverified),
    ]
  }

  /**
   * @param returns how often servers have come back after an outage. One may have failed over, and the clean-up finds what it has lost
   * @param onEnd called when a clean-up has ended
   */
  runIfDue(returns: number, onEnd: () => void): void {
    const { settings, clock } = this.#parts
    const [nowMs, everyMs] = [clock.monotonicMs(), Math.min(CLEAN_UP_MS, settings.keepMs)]
    const isDisturbed = returns > this.#returns || this.obstacles.some((each) => !each.needsOperator)
    const isEarly = isDisturbed && settings.resources.some(({ inDoubt }) => inDoubt.witnesses)
    if (this.running !== undefined || (!isEarly && nowMs < this.#dueMs)) return
    this.#returns = returns
    this.#dueMs = nowMs + everyMs
    this.running = this.#runInTurn(isEarly ? Math.min(everyMs, SCANS.activeMs / 2) : everyMs).then(() => {
      this.running = undefined
      onEnd()
    })
  }

  /** Never rejects. Does nothing if a process has begun a clean-up within `everyMs`, which only saves work. */
  async #runInTurn(everyMs: number): Promise<void> {
    const { decider, settings, clock } = this.#parts
    const { store } = decider
    // Such a process must notice when its problem is gone, and must not use up the turn of one that can do the work.
    const isHindered = this.#unverified.length + this.#witnessFailures.size > 0 || this.#failure !== undefined
    try {
      const needsTurn = settings.needsClaims && !isHindered
      if (needsTurn && !(await store.transact((tables) => tables.takeTurn(everyMs)))) return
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
    const { settings, decider, servers, clock, answering, onDamage } = this.#parts
    const { store } = decider
    const beforeMs = Math.floor(clock.wallMs()) - settings.keepMs
    let databases = answering()
    if (!settings.needsClaims) return this.#deleteWitnessRows(decider.database, beforeMs).then(() => 0)
    const cleaner = new Cleaner({
      ...this.#parts,
      store,
      decisions: [decider.single, decider.named],
      services: this.#parts.answeringServices().map((service) => this.#cleaned(service)),
      answering: () => answering().filter((each) => databases.includes(each)),
    })
    let witnesses: Promise<unknown> | undefined
    try {
      // Both kinds of rows are evidence, so they are deleted only after they were compared, and the damage was reported.
      const errors = new Map<string, Error>()
      await servers.inBatches(databases, async (batch) => {
        for (const [name, error] of await this.#damage.run(batch, beforeMs)) errors.set(name, error)
      })
      for (const [name, error] of errors) this.#failedIn(name, error)
      if (this.#damage.obstacles.length > 0) onDamage()
      databases = databases.filter(({ name }) => !errors.has(name))
      witnesses = servers.inBatches(databases, (batch) =>
        Promise.all(batch.map((each) => this.#deleteWitnessRows(each, beforeMs))),
      )
      // One after the other, so that they share a connection to each server.
      if (settings.isList) await waitAtMost(clock, SILENT_MS, witnesses)
      await cleaner.cleanUp(beforeMs)
      this.#failure = undefined
      this.#unverified = cleaner.unverified
    } catch (thrown) {
      this.#failure = failedAgain(this.#failure, thrown, clock.monotonicMs())
      if (store.isLockTimeout?.(thrown) !== true) throw thrown
    } finally {
      await witnesses
      for (const [name, thrown] of cleaner.unconfirmed) this.#failedIn(name, thrown)
    }
    return cleaner.deleted
  }

  #cleaned(service: RemoteService): CleanedService {
    const { services, decider, onDamage } = this.#parts
    const { name } = service
    const confirm: CleanedService['confirm'] = async (rows, forgetBeforeMs) => {
      const { prepared, lost } = await services.confirm(service, decider, rows, forgetBeforeMs)
      this.#witnessFailures.delete(name)
      this.#damage.noteLost(name, lost)
      if (lost.length > 0) onDamage()
      return prepared
    }
    const list = (): ReturnType<Services['list']> =>
      Promise.resolve(decider.identify()).then(() => services.list(service))
    return { name, confirm, list }
  }

  get #overdue(): readonly Unverified[] {
    const { keepMs } = this.#parts.settings
    const overdueMs = keepMs + Math.min(keepMs, OVERDUE_MS_MAX)
    return this.#unverified.filter(({ oldestMs, seenMs }) => seenMs - oldestMs >= overdueMs)
  }

  /** Also a transaction in a single MySQL database writes a witness row. */
  async #deleteWitnessRows({ name, inDoubt }: AnyResource<unknown>, beforeMs: number): Promise<void> {
    try {
      for (const cluster of this.#parts.clusters)
        if (!this.#parts.isClosed()) await inDoubt.forgetEvidence(cluster, beforeMs, { needsHorizon: true })
      this.#witnessFailures.delete(name)
    } catch (thrown) {
      this.#failedIn(name, thrown)
    }
  }

  #failedIn(name: string, thrown: unknown): void {
    this.#witnessFailures.set(
      name,
      failedAgain(this.#witnessFailures.get(name), thrown, this.#parts.clock.monotonicMs()),
    )
  }
}

function obstacleOfUnverified({ resource, why, oldestMs }: Unverified): Obstacle {
  const start = `commit rows since ${new Date(oldestMs).toISOString()} name the database or service "${resource}", where their branches may still be prepared`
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
