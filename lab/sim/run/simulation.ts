import { simulateDeciding } from '../deciding/simulation.ts'
import { Injector } from '../faults/injector.ts'
import type { Plan } from '../faults/plan.ts'
import type { Failure, Note } from '../kernel/world.ts'
import { SimRun } from './sim-run.ts'

/** The result of a run. */
export interface RunReport {
  readonly seed: number
  readonly failure: Failure | undefined
  /** Equal runs have equal hashes. */
  readonly hash: string
  readonly simulatedMs: number
  readonly steps: number
  readonly marks: ReadonlyMap<string, number>
  readonly tally: Readonly<Record<string, number>>
  readonly fatals: readonly { readonly node: string; readonly code: string; readonly atMs: number }[]
}

export interface RunOptions {
  readonly onNote?: ((note: Note) => void) | undefined
}

/** How often to check whether everything has settled. */
const LOOK_MS = 250

/**
 * Simulates one run. While faults happen, it checks safety. Then all faults are undone, and within a time limit
 * everything must settle: all transactions decided, all locks free, and all ledgers equal.
 */
export async function simulate(plan: Plan, options: RunOptions = {}): Promise<RunReport> {
  if (plan.isDeciding === true) return { ...(await simulateDeciding(plan, options.onNote)), fatals: [] }
  const run = new SimRun(plan, options.onNote)
  const { world, fleet, workload } = run
  const injector = new Injector(run.context, plan.faults)
  workload.start()
  fleet.start(workload)
  injector.start()
  world.after(plan.faultsMs, () => {
    world.note('WORLD', 'all faults end; everything must come to rest')
    injector.heal()
    workload.stopLoad()
    rest(run, world.nowMs + plan.livenessMs)
  })
  await world.run(Number.POSITIVE_INFINITY)
  return {
    seed: plan.seed,
    failure: world.failure,
    hash: world.hash.digest,
    simulatedMs: world.nowMs,
    steps: world.steps,
    marks: world.marks,
    tally: workload.tally,
    fatals: fleet.fatals,
  }
}

/** Checks repeatedly whether everything has settled. Then it does the last checks and ends the run. */
function rest(run: SimRun, boundMs: number): void {
  const { world, workload } = run
  world.after(LOOK_MS, () => {
    const reasons = run.unsettled()
    if (reasons.length === 0) {
      workload.checkEnd()
      world.stop()
    } else if (world.nowMs < boundMs) rest(run, boundMs)
    else world.fail('liveness', `long after all faults ended: ${reasons.join('; ')}`)
  })
}
