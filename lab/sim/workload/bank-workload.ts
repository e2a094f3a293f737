import type { Prng } from '../../../src/base/index.ts'
import type { ServerConfig } from '../../../src/coordinator/config/config.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { HttpExchange, HttpPlace } from '../../../src/protocol/http/http-exchange.ts'
import type { TransactionView } from '../../../src/protocol/transaction.ts'
import { noFaults } from '../databases/index.ts'
import type { Process } from '../kernel/process.ts'
import type { FleetView, Victim, WorkloadSize } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { type Bank, BankApplication } from './bank-application.ts'
import { BankDatabase } from './bank-database.ts'
import { BankParticipants } from './bank-participants.ts'
import { type BankPlan, drawServerFaults } from './bank-plan.ts'
import { auditOf, type BankOperation, drawOperation } from './operation.ts'
import type { Place } from './place.ts'
import { Workload } from './workload.ts'

/** How often to compare the branches with the coordinators' answers. */
const LOOK_MS = 100

/** The size of a resolver's pool for each database. */
const RESOLVER_SESSIONS = 2

/** Applications that move money between databases, and between key-value stores and services if the plan has any. */
export class BankWorkload extends Workload implements Bank {
  readonly places: readonly Place[]
  readonly victims: readonly Victim[]
  readonly services: ServerConfig['participants']
  readonly #plan: BankPlan
  readonly #databases: readonly BankDatabase[]
  readonly #participants: BankParticipants
  readonly #applications: readonly BankApplication[]
  #operations = 0
  /** Since when there has always been a leader, after the last fault. */
  #ledSinceMs: number | undefined

  constructor(world: SimWorld, fleet: FleetView, size: WorkloadSize, plan: BankPlan) {
    super(world, fleet, size)
    this.#plan = { ...plan, meddlings: size.meddlings ?? plan.meddlings }
    this.#databases = plan.databases.map((options) => new BankDatabase(world, this.oracle, fleet.clusterId, options))
    const participants = new BankParticipants(this, plan)
    this.#participants = participants
    const reached = this.#databases.map((database, index) =>
      size.joining === true && index === 0 ? participants.addJoined(database) : database,
    )
    this.places = [...reached, ...participants.stores, ...participants.services]
    this.#applications = Array.from(
      { length: size.applications },
      (_, index) => new BankApplication(this, this, index + 1),
    )
    this.victims = [...this.#databases, ...this.#applications, ...participants.machines]
    this.services = participants.configured
  }

  resources(process: Process): readonly Resource<unknown>[] {
    return this.#databases.map((database) => database.resource(process, RESOLVER_SESSIONS))
  }

  httpExchange(process: Process, place: HttpPlace): HttpExchange {
    return this.#participants.httpExchange(process, place)
  }

  nextOperation(random: Prng): BankOperation {
    this.#operations += 1
    const id = `op-${this.#operations}`
    const { audits } = this.#plan
    return audits > 0 && random.chance(audits)
      ? auditOf(id, this.places)
      : drawOperation(random, id, this.places, this.size.lone)
  }

  /**
   * With strict two-phase locking in all places and one decision, a transaction that holds every lock sees a single
   * moment.
   */
  audited(txid: string, sum: number): void {
    const due = this.#plan.openingBalance * this.places.reduce((count, { accounts }) => count + accounts, 0)
    this.count('audits')
    if (sum !== due) this.world.fail('audit', `${txid} saw ${sum} in all accounts together, which have ${due}`)
  }

  override start(): void {
    for (const machine of this.#participants.machines) machine.start()
    const random = this.world.random('bank faults')
    for (const database of this.#databases) {
      if (!this.isCalm) Object.assign(database.server.faults, drawServerFaults(random))
      database.start()
    }
    for (const application of this.#applications) application.start()
    for (let i = 0; i < this.#plan.meddlings; i++) {
      const database = random.pick(this.#databases)
      this.world.after(random.below(this.size.durationMs), () => database.meddle(this.oracle, random))
    }
    this.world.after(LOOK_MS, () => this.#look())
  }

  override stopLoad(): void {
    super.stopLoad()
    for (const { server } of this.#databases) Object.assign(server.faults, noFaults())
  }

  unsettled(): readonly string[] {
    const reasons = this.#applications.flatMap((application) => application.unsettled())
    const isLed = this.fleet.coordinators().some(({ leading }) => leading)
    this.#ledSinceMs = isLed ? (this.#ledSinceMs ?? this.world.nowMs) : undefined
    const prepared = this.oracle.branches.open()
    if (prepared.length > 0) {
      reasons.push(`${prepared.length} branches are prepared: ${prepared[0]}`)
      const doubtMs = this.world.nowMs - (this.#ledSinceMs ?? this.world.nowMs)
      if (doubtMs > this.#plan.doubtMaxMs)
        this.world.fail('P6', `${prepared[0]} is in doubt ${doubtMs} ms after the last fault`)
    }
    const locked = this.#locked()
    if (locked.length > 0) reasons.push(`${locked.length} rows are locked: ${locked[0]}`)
    return this.#participants.unsettled(reasons)
  }

  checkEnd(): void {
    const { oracle } = this
    const found = [...this.#databases.map((database) => database.found()), ...this.#participants.found()]
    oracle.effects.check(
      { effects: found.flatMap(({ effects }) => effects), accounts: found.flatMap(({ accounts }) => accounts) },
      this.#plan.openingBalance,
      { finalOf: (txid) => oracle.answers.finalOf(txid), isForced: (txid) => oracle.branches.isForced(txid) },
    )
    oracle.checkAnswersAgainstBranches()
    oracle.checkForced((txid) => this.#viewOf(txid))
    oracle.checkFree(this.#locked())
    this.#checkHeuristics()
    this.checkCoordinators()
    if (oracle.branches.straysBesideCommits() > 0) this.world.mark('joining: a stray is rolled back beside a commit')
  }

  #locked(): readonly string[] {
    const services = this.#participants.services.map(({ database }) => database)
    return [...this.#databases, ...services].flatMap((database) => database.locked())
  }

  /** A transaction according to the leader. */
  #viewOf(txid: string): TransactionView | undefined {
    return this.fleet
      .coordinators()
      .find(({ leading }) => leading)
      ?.transaction(txid)
  }

  /** P7: a committed transaction is completed only after each of the branches that it lists has ended. */
  #look(): void {
    if (this.world.failed) return
    for (const { txid, where } of this.oracle.branches.openOnes()) {
      const view = this.oracle.branches.isStray(txid, where) ? undefined : this.#viewOf(txid)
      if (view?.state === 'completed' && view.outcome?.kind === 'committed') {
        this.world.fail('P7', `${txid} is committed and completed, and ${where} is still prepared`)
      }
    }
    this.world.after(LOOK_MS, () => this.#look())
  }

  /** P1: if every outcome can be proven, no branch is left to an operator. */
  #checkHeuristics(): void {
    if (this.#plan.meddlings > 0 || !this.#databases.every((database) => database.hasEvidence)) return
    for (const { nodeId, heuristicCount } of this.fleet.coordinators()) {
      if (heuristicCount === 0) continue
      this.world.fail('P1', `node ${nodeId} has ${heuristicCount} heuristic findings although evidence is everywhere`)
    }
  }
}
