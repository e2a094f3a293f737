import { isExcused } from '../checks/fatal-errors.ts'
import { DecisionsWorkload } from '../decisions/decisions-workload.ts'
import { FaultContext } from '../faults/context.ts'
import type { Plan } from '../faults/plan.ts'
import { SimFleet } from '../fleet/fleet.ts'
import { type Note, SimWorld } from '../kernel/world.ts'
import { LogsWorkload } from '../logs/logs-workload.ts'
import { calmBank, drawBank } from '../workload/bank-plan.ts'
import { BankWorkload } from '../workload/bank-workload.ts'
import { calmMixed, drawMixed } from '../workload/mixed-plan.ts'
import { RawWorkload } from '../workload/raw-workload.ts'
import type { Workload } from '../workload/workload.ts'

/** A world with a fleet and a workload in it, neither started yet. Seeds and crash points add their own faults. */
export class SimRun {
  readonly world: SimWorld
  readonly fleet: SimFleet
  readonly workload: Workload
  readonly context: FaultContext

  constructor(plan: Pick<Plan, 'seed' | 'fleet' | 'workload'>, onNote: ((note: Note) => void) | undefined) {
    this.world = new SimWorld({ seed: plan.seed, onNote })
    this.fleet = new SimFleet(this.world, plan.fleet)
    this.workload = makeWorkload(this.world, this.fleet, plan.workload)
    const logsWorkload = this.workload instanceof LogsWorkload ? this.workload : undefined
    this.context = new FaultContext(this.world, this.fleet, this.workload.victims, logsWorkload)
    this.fleet.excuses = (node, error) => isExcused(node, error, this.context.atlas)
    this.world.onStep = (owner) => {
      if (owner !== undefined) for (const fleet of this.context.fleets) fleet.checkStep(owner)
    }
  }

  /** Why the run has not settled. Empty when all transactions are decided, all locks free, and all ledgers equal. */
  unsettled(): readonly string[] {
    return [...this.context.fleets.flatMap((fleet) => fleet.unsettled()), ...this.workload.unsettled()]
  }
}

function makeWorkload(world: SimWorld, fleet: SimFleet, size: Plan['workload']): Workload {
  switch (size.kind) {
    case 'decisions':
      return new DecisionsWorkload(world, fleet, size)
    case 'logs':
      return new LogsWorkload(world, fleet, size)
    case 'raw':
      return new RawWorkload(world, fleet, size)
    case 'bank':
      return new BankWorkload(world, fleet, size, size.calm === true ? calmBank() : drawBank(world.random('bank')))
    case 'mixed':
      return new BankWorkload(world, fleet, size, size.calm === true ? calmMixed() : drawMixed(world.random('mixed')))
  }
}
