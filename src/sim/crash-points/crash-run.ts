import { armFailpoints, type FailpointName } from '../../base/index.ts'
import { isExcused } from '../checks/fatal-errors.ts'
import { FaultContext } from '../faults/context.ts'
import { SimFleet } from '../fleet/fleet.ts'
import type { FleetView, Workload, WorkloadSize } from '../kernel/workload.ts'
import { type Failure, type Note, SimWorld } from '../kernel/world.ts'
import type { Oracle } from '../oracle/index.ts'
import { BankWorkload, MixedWorkload, RawWorkload } from '../workload/index.ts'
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

const WORKLOADS: Record<
  CrashScenario['workload'],
  new (
    world: SimWorld,
    fleet: FleetView,
    size: WorkloadSize,
  ) => Workload & { readonly oracle: Oracle }
> = { bank: BankWorkload, raw: RawWorkload, mixed: MixedWorkload }

const SIZE: WorkloadSize = { applications: 2, transactions: 60, durationMs: 3_000, calm: true }

/** Crashes a process at the point, and then checks that everything settles with the required outcome. */
export async function runCrashPoint({ point, way, scenario, seed, onNote }: CrashRun): Promise<CrashReport> {
  const world = new SimWorld({ seed, onNote })
  const fleet = new SimFleet(world, {
    nodes: 3,
    tuning: { heartbeatMs: 50, electionTimeoutMs: 300, segmentBytesMax: 32 * 1024, ...scenario.tuning },
    protocolMinor: 1,
    coordination: { batchBytesMax: 8 * 1024, completedBatchMax: 10, completedDelayMs: 50, ...scenario.coordination },
    resolver: { scanMs: 200, graceMs: 200 },
  })
  const size = { ...SIZE, ...scenario.size }
  const workload = new WORKLOADS[scenario.workload](world, fleet, size)
  const context = new FaultContext(world, fleet, workload.victims)
  const row = new RowCheck({ point, way, world, fleet, oracle: workload.oracle })
  const injector = new CrashInjector({ point, way, scenario, context, row, othersAreDone: () => row.othersAreDone() })
  fleet.excuses = (node, error) => isExcused(node, error, context.atlas)
  world.onStep = (owner) => {
    if (owner !== undefined) fleet.checkStep(owner)
    workload.checkStep()
  }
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
    rest({ world, fleet, workload, injector, row }, world.nowMs + REST_MS[scenario.workload])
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

interface CrashScene {
  readonly world: SimWorld
  readonly fleet: SimFleet
  readonly workload: Workload
  readonly injector: CrashInjector
  readonly row: RowCheck
}

function rest({ world, fleet, workload, injector, row }: CrashScene, boundMs: number): void {
  const look = (): void => {
    const reasons = injector.isOver ? [...fleet.unsettled(), ...workload.unsettled()] : ['not every process is back']
    if (reasons.length === 0) {
      workload.checkEnd()
      row.check()
      world.stop()
    } else if (world.nowMs < boundMs) world.after(LOOK_MS, look)
    else world.fail('liveness', `so long after the crash: ${reasons.join('; ')}`)
  }
  world.after(AFTERMATH_MS + LOOK_MS, look)
}
