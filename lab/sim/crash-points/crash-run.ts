import { armFailpoints, type FailpointName } from '../../../src/base/index.ts'
import type { WorkloadSize } from '../kernel/workload.ts'
import type { Failure, Note } from '../kernel/world.ts'
import { SimRun } from '../run/sim-run.ts'
import { CrashInjector } from './crash-injector.ts'
import { RowCheck } from './row-check.ts'
import type { CrashScenario } from './scenarios.ts'
import type { Way } from './ways.ts'

/** The result of one crash point in one way. */
export interface CrashReport {
  readonly failure: Failure | undefined
  /** The process that died at the point, and when; undefined when no process reached the point. */
  readonly died: { readonly who: string; readonly atMs: number; readonly txid: string | undefined } | undefined
  /** Only for the way `again`: the place of the second crash. */
  readonly diedAgain: string | undefined
  readonly simulatedMs: number
  readonly steps: number
  readonly hash: string
}

export interface CrashRun {
  readonly point: FailpointName
  readonly way: Way
  readonly scenario: CrashScenario
  readonly seed: number
  readonly onNote?: ((note: Note) => void) | undefined
}

/** A run in which no process has died by this time does not reach the point. */
const REACHED_MS = 8_000
/** How long the workload continues after the crash. */
const AFTERMATH_MS = 200
/**
 * How soon after the crash everything must have settled. A service's branch that only its journal knows waits for 40 s.
 */
const REST_MS: Record<CrashScenario['workload'], number> = { bank: 30_000, raw: 30_000, mixed: 60_000 }
const LOOK_MS = 50

const SIZE: WorkloadSize = { applications: 2, transactions: 60, durationMs: 3_000, calm: true }

/** Crashes a process at the point, and then checks that everything settles with the required outcome. */
export async function runCrashPoint({ point, way, scenario, seed, onNote }: CrashRun): Promise<CrashReport> {
  const options = {
    nodes: 3,
    tuning: { heartbeatMs: 50, electionTimeoutMs: 300, segmentBytesMax: 32 * 1024, ...scenario.tuning },
    coordination: { batchBytesMax: 8 * 1024, completedBatchMax: 10, completedDelayMs: 50, ...scenario.coordination },
    resolver: { scanMs: 200, graceMs: 200 },
  }
  const run = new SimRun(
    { seed, fleet: options, workload: { kind: scenario.workload, ...SIZE, ...scenario.size } },
    onNote,
  )
  const { world, fleet, workload, context } = run
  const row = new RowCheck({ point, way, world, fleet, oracle: workload.oracle })
  const injector = new CrashInjector({ point, way, scenario, context, row, othersAreDone: () => row.othersAreDone() })
  const { beginMs = 0 } = scenario
  if (beginMs === 0) workload.start()
  else world.after(beginMs, () => workload.start())
  fleet.start(workload)
  for (const { atMs, act } of scenario.cues ?? []) {
    world.after(atMs, () => {
      if (!context.healed) act(context)
    })
  }
  injector.onCrash = () => {
    world.after(AFTERMATH_MS, () => {
      context.healed = true
      workload.stopLoad()
    })
    rest(run, injector, row, world.nowMs + REST_MS[scenario.workload])
  }
  world.after(REACHED_MS, () => {
    const isReached = way === 'again' ? injector.diedAgain : injector.died
    if (isReached === undefined) world.stop()
  })
  const { disarm } = armFailpoints((hit) => injector.reached(hit))
  try {
    await world.run(Number.POSITIVE_INFINITY)
  } finally {
    disarm()
  }
  const { died, diedAgain } = injector
  return {
    failure: world.failure,
    died,
    diedAgain,
    simulatedMs: world.nowMs,
    steps: world.steps,
    hash: world.hash.digest,
  }
}

function rest(run: SimRun, injector: CrashInjector, row: RowCheck, boundMs: number): void {
  const { world, workload } = run
  const look = (): void => {
    const reasons = injector.isOver ? run.unsettled() : ['not every process is back']
    if (reasons.length === 0) {
      workload.checkEnd()
      row.check()
      world.stop()
    } else if (world.nowMs < boundMs) world.after(LOOK_MS, look)
    else world.fail('liveness', `long after the crash: ${reasons.join('; ')}`)
  }
  world.after(AFTERMATH_MS + LOOK_MS, look)
}
