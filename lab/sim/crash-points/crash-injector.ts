import { FAILPOINTS, type FailpointHit, type FailpointName } from '../../../src/base/index.ts'
import type { CrashableProcess, FaultContext } from '../faults/context.ts'
import { seedOf } from '../kernel/hash.ts'
import type { Process } from '../kernel/process.ts'
import type { RowCheck } from './row-check.ts'
import type { CrashScenario } from './scenarios.ts'
import type { Way } from './ways.ts'

export interface CrashInjectorParts {
  readonly point: FailpointName
  readonly way: Way
  readonly scenario: CrashScenario
  readonly context: FaultContext
  readonly row: RowCheck
  /** Whether the other processes have finished what the dead one left behind. */
  readonly othersAreDone: () => boolean
}

/** How long a process stays down. */
const DOWN_MS = 20
/** No process dies earlier, because the first leader must be elected. */
const FROM_MS = 600
/** How often to check whether the others have finished. */
const LOOK_MS = 50

/** Waits for a process to reach one point, and crashes it in the given way. */
export class CrashInjector {
  died: { readonly who: string; readonly atMs: number; readonly txid: string | undefined } | undefined
  diedAgain: string | undefined
  /** True when every process is running or starting. */
  isOver = false
  /** Called once, when the last crash has happened. */
  onCrash: () => void = () => {}
  readonly #parts: CrashInjectorParts
  #preceded = false
  /** Only for the way `again`: the process that is starting and will die once more. */
  #onItsWay: CrashableProcess | undefined

  constructor(parts: CrashInjectorParts) {
    this.#parts = parts
  }

  /** A process has reached a point. If it dies here, nothing that it does afterwards has an effect. */
  reached(hit: FailpointHit): void {
    const { point, scenario, context } = this.#parts
    const { world } = context
    const process = world.current
    if (process?.alive !== true) return
    if (this.#onItsWay !== undefined) return this.#dieAgainAt(hit, process)
    if (this.died !== undefined || world.nowMs < (scenario.fromMs ?? FROM_MS)) return
    if (scenario.precededBy !== undefined && !this.#preceded) return this.#precede(hit, process)
    if (hit.name !== point || (FAILPOINTS[point].recovery === true && process.incarnation === 1 && isStart(point)))
      return
    this.#crash(hit, process)
  }

  #precede(hit: FailpointHit, process: Process): void {
    const { context, scenario } = this.#parts
    const { point, who, downMs } = scenario.precededBy!
    if (hit.name !== point || !process.name.startsWith(who)) return
    this.#preceded = true
    process.kill('killed')
    const victim = context.processNamed(process.name)
    context.world.after(downMs, () => victim?.start())
  }

  #crash(hit: FailpointHit, process: Process): void {
    const { context, way, row } = this.#parts
    const { world } = context
    const victim = context.processNamed(process.name)
    if (victim === undefined) return
    const target = way === 'server' ? context.processNamed(hit.place ?? '') : victim
    if (target === undefined) return
    this.died = {
      who: way === 'connection' ? `${victim.name} – ${hit.place}` : target.name,
      atMs: world.nowMs,
      txid: hit.txid,
    }
    row.crashed(hit, process)
    world.note(process.name, () => `is at ${hit.name} of ${hit.txid ?? 'nothing'}: ${way}`)
    this.#carryOut(hit, victim, target)
    if (way !== 'again') world.after(0, () => this.onCrash())
  }

  #carryOut({ place }: FailpointHit, victim: CrashableProcess, target: CrashableProcess): void {
    const { context, way } = this.#parts
    const { world } = context
    switch (way) {
      case 'restart':
      case 'server':
        target.process()?.kill('killed')
        world.after(DOWN_MS, () => this.#end(target))
        break
      case 'power':
        target.process()?.kill('power')
        world.after(DOWN_MS, () => this.#end(target))
        break
      case 'takeover':
        target.process()?.kill('killed')
        this.#awaitOthers(target)
        break
      case 'again':
        target.process()?.kill('killed')
        world.after(DOWN_MS, () => this.#comeUp(target))
        break
      case 'connection':
        world.network.reset(victim.host, context.processNamed(place ?? '')?.host ?? '')
        this.isOver = true
        break
    }
  }

  /** Starts the process for the last time. */
  #end(target: CrashableProcess): void {
    target.start()
    this.isOver = true
  }

  #awaitOthers(target: CrashableProcess): void {
    const { context, othersAreDone } = this.#parts
    const { world } = context
    const look = (): void => {
      if (context.healed && othersAreDone()) this.#end(target)
      else world.after(LOOK_MS, look)
    }
    world.after(LOOK_MS, look)
  }

  /**
   * Starts the process, and crashes it at a point of its recovery. If the recovery has no points, it dies at one of its
   * first uses of a seam.
   */
  #comeUp(target: CrashableProcess): void {
    const { context, point } = this.#parts
    target.start()
    this.#onItsWay = target
    const process = target.process()
    if (process === undefined || target.name.startsWith('node-')) return
    let left = 2 + (seedOf(context.world.seed, point) % 12)
    process.trap = (seam) => {
      if (--left > 0) return
      process.trap = undefined
      this.#diesAgain(process, `use of a seam (${seam})`)
    }
  }

  #dieAgainAt(hit: FailpointHit, process: Process): void {
    if (process.name !== this.#onItsWay?.name || FAILPOINTS[hit.name].recovery !== true) return
    // Different crash points test different places of the recovery.
    const { point, context } = this.#parts
    const wanted =
      FAILPOINTS[point].recovery === true ? point : RECOVERY[seedOf(context.world.seed, point) % RECOVERY.length]
    if (hit.name === wanted || hit.name === 'raft.start.restored') this.#diesAgain(process, hit.name)
  }

  #diesAgain(process: Process, where: string): void {
    const target = this.#onItsWay
    if (target === undefined) return
    this.#onItsWay = undefined
    this.diedAgain = where
    process.kill('power')
    const { world } = this.#parts.context
    world.after(0, () => this.onCrash())
    world.after(DOWN_MS, () => this.#end(target))
  }
}

const RECOVERY = ['raft.start.before-read', 'raft.start.log-read', 'raft.start.restored'] as const

function isStart(point: FailpointName): boolean {
  return point.includes('.start.')
}
