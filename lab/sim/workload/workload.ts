import type { Resource } from '../../../src/databases/sql/index.ts'
import type { Process } from '../kernel/process.ts'
import type { FleetView, Surroundings, Victim, WorkloadSize } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { Oracle } from '../oracle/index.ts'

/** The applications and participants of a run, and the oracle that checks every answer. */
export abstract class Workload implements Surroundings {
  readonly world: SimWorld
  readonly fleet: FleetView
  readonly size: WorkloadSize
  readonly oracle: Oracle
  /** The number of transactions by outcome, for the report. */
  readonly tally: Record<string, number> = {}
  /** The processes that faults may crash, restart, pause and cut off, besides the coordinators. */
  abstract readonly victims: readonly Victim[]
  /** False when no new transactions should begin. */
  isLoading = true

  constructor(world: SimWorld, fleet: FleetView, size: WorkloadSize) {
    this.world = world
    this.fleet = fleet
    this.size = size
    this.oracle = new Oracle(world)
  }

  abstract resources(process: Process): readonly Resource<unknown>[]

  /** Why the workload has not settled: open calls, prepared branches or held locks. Empty when it has. */
  abstract unsettled(): readonly string[]

  /** Checks P1–P8 and all answers to clients, when everything has settled. Reports through `world.fail`. */
  abstract checkEnd(): void

  /** Whether the workload has no faults of its own. */
  get isCalm(): boolean {
    return this.size.calm === true
  }

  /** Whether the application with this number, from 1, sends no claims. */
  isLegacy(application: number): boolean {
    return application <= (this.size.legacyApplications ?? 0)
  }

  /** Starts the participants and applications. Called once. */
  start(): void {
    for (const victim of this.victims) victim.start()
  }

  /** Begins no more transactions. Running ones continue. Called when the faults are over. */
  stopLoad(): void {
    this.isLoading = false
  }

  /** Counts something for the report. */
  count(what: string): void {
    this.tally[what] = (this.tally[what] ?? 0) + 1
  }

  /** P2, P3: every coordinator agrees with the answers to clients. */
  protected checkCoordinators(): void {
    for (const { nodeId, knowledge } of this.fleet.coordinators()) {
      for (const [txid, outcome] of this.oracle.answers.finals()) {
        const { kind } = knowledge(txid)
        if ((kind === 'committed' || kind === 'aborted') && kind !== outcome) {
          this.world.fail('P3', `a client heard "${outcome}" of ${txid}, and node ${nodeId} says "${kind}"`)
        }
      }
    }
  }
}
