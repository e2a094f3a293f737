import { type Clock, type Prng, type Timer, toError } from '../../../src/base/index.ts'
import type { Network } from '../../../src/protocol/wire/index.ts'
import type { QueuedEvent } from './event-queue.ts'
import type { HostClock } from './host-clock.ts'
import type { Channels, Death } from './types.ts'

/** The part of the world that a process uses. */
export interface ProcessWorld {
  readonly nowMs: number
  schedule(owner: Process, delayMs: number, task: () => void): QueuedEvent<Process | undefined>
  /** Runs a task at the end of this turn, in the order of the calls. */
  scheduleLater(owner: Process, task: () => void): void
  /** Called once when the process has died, after its state has changed. */
  died(process: Process, death: Death): void
  crashed(process: Process, error: Error): void
  note(actor: string, what: string): void
}

/** The network seams of a process. */
export interface ProcessNets {
  readonly network: Network
  readonly channels: Channels
}

export interface SpawnOptions {
  /** Unique among running processes, for example `node-1`, `flights`, `app-2`. */
  readonly name: string
  /** The machine's address. Several processes may share one. */
  readonly host: string
  /** An exception or rejection from `main` crashes the process and fails the run. */
  readonly main: (process: Process) => void | Promise<void>
  /** Called when the process has died, possibly in the middle of its work. Runs outside of every process. */
  readonly onDeath?: (death: Death) => void
  /** A `rate` of 1.0001 makes the clock fast. `wallOffsetMs` is the initial error of the wall clock. */
  readonly clock?: { readonly rate?: number; readonly wallOffsetMs?: number }
}

/**
 * One run of a process. All its seams end with it: timers do not fire, sockets send nothing, and disk operations never
 * settle. Code of a dead process may run until its next await, but it does not change the world.
 */
export class Process {
  readonly name: string
  readonly host: string
  /** The number of the run under this name, from 1. */
  readonly incarnation: number
  /** Replaces Math.random and crypto. */
  readonly random: Prng
  /** The machine's clock. */
  readonly clock: Clock
  /** Byte streams, for the production transport. */
  readonly network: Network
  /** Connections for simulated protocols without bytes, such as those between databases and their clients. */
  readonly channels: Channels
  /** Replaces setImmediate: runs a task at the end of this turn. */
  readonly later: (task: () => void) => void
  /** How long one turn of its event loop lasts. Messages that arrive meanwhile belong to the same turn. */
  readonly turnMs: number
  readonly options: SpawnOptions
  readonly hostClock: HostClock
  /** A small number that identifies this run of the process in the run's hash. */
  readonly number: number
  /** What happened during a pause: timers and completions that became due, in order, and messages from the network. */
  readonly backlog: { readonly due: QueuedEvent<Process | undefined>[]; readonly arrived: (() => void)[] } = {
    due: [],
    arrived: [],
  }
  /** Called at each use of a seam. It can end the process at any of its awaits. */
  trap: ((seam: 'task' | 'timer' | 'later' | 'send' | 'disk') => void) | undefined
  readonly #world: ProcessWorld
  #alive = true
  #paused = false

  constructor(
    world: ProcessWorld,
    options: SpawnOptions,
    parts: { incarnation: number; number: number; random: Prng; hostClock: HostClock },
    nets: (process: Process) => ProcessNets,
  ) {
    this.#world = world
    this.options = options
    this.name = options.name
    this.host = options.host
    this.incarnation = parts.incarnation
    this.number = parts.number
    this.random = parts.random
    this.hostClock = parts.hostClock
    this.turnMs = parts.random.below(4) * 0.02
    this.clock = new ProcessClock(world, this)
    this.later = (task) => {
      this.trap?.('later')
      world.scheduleLater(this, task)
    }
    const { network, channels } = nets(this)
    this.network = network
    this.channels = channels
  }

  get alive(): boolean {
    return this.#alive
  }

  get paused(): boolean {
    return this.#paused
  }

  /** Replaces randomFillSync: fills a buffer with seeded random bytes. */
  readonly randomFill = (bytes: Uint8Array): void => {
    for (let i = 0; i < bytes.length; i++) bytes[i] = this.random.below(256)
  }

  /** Runs the first macrotask. */
  run(): void {
    try {
      const running = this.options.main(this)
      running?.catch((thrown: unknown) => this.#crash(thrown))
    } catch (thrown) {
      this.#crash(thrown)
    }
  }

  /** The process ends by itself. Its open sockets are closed normally. */
  exit(): void {
    this.#die('exit')
  }

  kill(death: 'killed' | 'power'): void {
    this.#die(death)
  }

  /** SIGSTOP: nothing runs until `resume`, and events wait. */
  pause(): void {
    if (!this.#alive || this.#paused) return
    this.#paused = true
    this.#world.note(this.name, 'is stopped (SIGSTOP)')
  }

  resume(): void {
    if (!this.#paused) return
    this.#paused = false
    if (!this.#alive) return
    this.#world.note(this.name, 'goes on (SIGCONT)')
    // Node runs due timers before it reads its sockets. For a timeout this is the worst and the usual case.
    for (const event of this.backlog.due.splice(0)) this.#world.scheduleLater(this, () => event.task?.())
    for (const task of this.backlog.arrived.splice(0)) this.#world.scheduleLater(this, task)
  }

  /** Moves the machine's wall clock forward or back. The monotonic clock never jumps. */
  jumpWall(byMs: number): void {
    this.hostClock.jumpWall(byMs)
    this.#world.note(this.name, `its wall clock jumps by ${byMs} ms`)
  }

  #die(death: Death): void {
    if (!this.#alive) return
    this.#alive = false
    this.backlog.due.length = 0
    this.backlog.arrived.length = 0
    this.#world.died(this, death)
  }

  #crash(thrown: unknown): void {
    if (this.#alive) this.#world.crashed(this, toError(thrown))
  }
}

/** A timer of a process. It may repeat. */
interface SimTimer {
  event: QueuedEvent<Process | undefined> | undefined
}

class ProcessClock implements Clock {
  readonly #world: ProcessWorld
  readonly #process: Process
  readonly #bornMs: number

  constructor(world: ProcessWorld, process: Process) {
    this.#world = world
    this.#process = process
    this.#bornMs = world.nowMs
  }

  monotonicMs(): number {
    return this.#process.hostClock.monotonicMs(this.#world.nowMs, this.#bornMs)
  }

  wallMs(): number {
    return this.#process.hostClock.wallMs(this.#world.nowMs)
  }

  after(delayMs: number, task: () => void): Timer {
    return { timer: { event: this.#set(delayMs, task) } satisfies SimTimer }
  }

  every(periodMs: number, task: () => void): Timer {
    const timer: SimTimer = { event: undefined }
    const turn = (): void => {
      // As in Node, the next period starts when this call starts.
      timer.event = this.#set(periodMs, turn)
      task()
    }
    timer.event = this.#set(periodMs, turn)
    return { timer }
  }

  cancel({ timer }: Timer): void {
    const { event } = timer as SimTimer
    if (event !== undefined) event.task = undefined
  }

  #set(delayMs: number, task: () => void): QueuedEvent<Process | undefined> {
    this.#process.trap?.('timer')
    // Node rounds timers to whole milliseconds, at least one.
    const wholeMs = delayMs >= 1 ? Math.trunc(delayMs) : 1
    return this.#world.schedule(this.#process, this.#process.hostClock.trueDelay(wholeMs), task)
  }
}
