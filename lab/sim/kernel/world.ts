import { Prng, toError } from '../../../src/base/index.ts'
import { SimNetwork } from '../network/network.ts'
import { EventQueue, type QueuedEvent } from './event-queue.ts'
import { seedOf, TraceHash } from './hash.ts'
import { HostClock } from './host-clock.ts'
import { drive, type Stepper } from './loop.ts'
import { Process, type ProcessWorld, type SpawnOptions } from './process.ts'
import type { Death } from './types.ts'

/** The first failed check or uncaught error of a run. */
export interface Failure {
  readonly check: string
  readonly what: string
  readonly atMs: number
  readonly error?: Error | undefined
}

/** One line of the trace. */
export interface Note {
  readonly atMs: number
  readonly actor: string
  readonly what: string
}

export interface SimWorldOptions {
  readonly seed: number
  /** Receives every line of the trace. Without it, the run has no trace. */
  readonly onNote?: ((note: Note) => void) | undefined
}

/** The limit of macrotasks. A run that reaches it fails, because it probably loops. */
const STEPS_MAX = 50_000_000
/** Comes before all random ties, so such events keep their order. */
const IN_ORDER = -1

/**
 * The simulated world: time, processes and the network. One seed determines everything: simulated code must not use the
 * machine's clock, randomness or timers, which throw during a run (see guard.ts).
 *
 * The world runs one macrotask at a time: a timer, a message or a finished disk operation. All its microtasks run
 * before the next macrotask, as in Node. Every macrotask belongs to one process, or to the world itself.
 */
export class SimWorld implements ProcessWorld, Stepper {
  readonly seed: number
  readonly hash = new TraceHash()
  readonly marks = new Map<string, number>()
  readonly network: SimNetwork
  /** Called after each macrotask and all its microtasks, with the process that ran it. */
  onStep: ((owner: Process | undefined) => void) | undefined
  failure: Failure | undefined
  steps = 0
  /** The true time in ms since the run began. Processes have their own clocks, which may differ. */
  nowMs = 0
  readonly #options: SimWorldOptions
  readonly #queue = new EventQueue<Process | undefined>()
  readonly #ties: Prng
  readonly #streams = new Map<string, Prng>()
  readonly #processes = new Map<string, Process>()
  readonly #incarnations = new Map<string, number>()
  readonly #hosts = new Map<string, HostClock>()
  #untilMs = 0
  #stopped = false
  #processCount = 0
  #current: Process | undefined

  constructor(options: SimWorldOptions) {
    this.#options = options
    this.seed = options.seed
    this.#ties = this.random('ties')
    this.network = new SimNetwork(this)
  }

  get failed(): boolean {
    return this.failure !== undefined
  }

  /** The process that runs the current macrotask. */
  get current(): Process | undefined {
    return this.#current
  }

  /** A random generator that depends only on the seed and the name, so its use does not change other generators. */
  random(name: string): Prng {
    return this.#streams.getOrInsertComputed(name, () => new Prng(seedOf(this.seed, name)))
  }

  /** Calls `task` once after `delayMs` of true time. It belongs to no process, so no crash cancels it. */
  after(delayMs: number, task: () => void): void {
    this.schedule(undefined, delayMs, task)
  }

  /** Starts a process. `main` runs as its first macrotask. A name can be used again after the process has died. */
  spawn(options: SpawnOptions): Process {
    const { name, host } = options
    if (this.#processes.has(name)) throw new Error(`a process called ${name} is running already`)
    const incarnation = (this.#incarnations.get(name) ?? 0) + 1
    this.#incarnations.set(name, incarnation)
    const process = new Process(
      this,
      options,
      {
        incarnation,
        number: ++this.#processCount,
        random: new Prng(seedOf(this.seed, `${name}#${incarnation}`)),
        hostClock: this.#hostClock(host, options.clock),
      },
      (made) => this.network.connectProcess(made),
    )
    this.#processes.set(name, process)
    this.note(name, () => `starts (run ${incarnation})`)
    this.schedule(process, 0, () => process.run())
    return process
  }

  process(name: string): Process | undefined {
    return this.#processes.get(name)
  }

  /** Runs macrotasks until true time `untilMs`, a failure, or `stop()`. */
  async run(untilMs: number): Promise<void> {
    this.#untilMs = untilMs
    this.#stopped = false
    await drive(this, this.#options.onNote !== undefined)
  }

  /** Ends the current `run` after this macrotask. */
  stop(): void {
    this.#stopped = true
  }

  /** Adds a line to the trace. Pass a function if the text is expensive: it is called only when the run is traced. */
  note(actor: string, what: string | (() => string)): void {
    const { onNote } = this.#options
    if (onNote !== undefined) onNote({ atMs: this.nowMs, actor, what: typeof what === 'string' ? what : what() })
  }

  /** Call this when a rare branch is reached. */
  mark(name: string): void {
    this.marks.set(name, (this.marks.get(name) ?? 0) + 1)
  }

  /** Ends the run as failed. `check` is a short stable name such as `P1` or `electionSafety`. */
  fail(check: string, what: string, error?: Error): void {
    if (this.failure !== undefined) return
    this.failure = { check, what, atMs: this.nowMs, error }
    this.note('CHECK', `${check} failed: ${what}`)
  }

  // ------------------------------------------------------------ for the kernel

  schedule(owner: Process | undefined, delayMs: number, task: () => void): QueuedEvent<Process | undefined> {
    return this.#queue.add(this.nowMs + delayMs, this.#ties.uint32(), owner, task)
  }

  scheduleLater(owner: Process, task: () => void): void {
    this.#queue.add(this.nowMs + owner.turnMs, IN_ORDER, owner, task)
  }

  /** Runs `task` for `process` within this macrotask. If the process is paused, it runs later; if it is dead, never. */
  dispatch(process: Process, task: () => void): void {
    if (!process.alive) return
    if (process.paused) {
      process.backlog.arrived.push(task)
      return
    }
    this.hash.word(process.number)
    this.#current = process
    process.trap?.('task')
    if (process.alive) task()
  }

  died(process: Process, death: Death): void {
    this.#processes.delete(process.name)
    this.note(process.name, () => describe(death))
    this.hash.word(-process.number)
    this.network.processDied(process, death)
    const { onDeath } = process.options
    if (onDeath !== undefined) this.after(0, () => onDeath(death))
  }

  crashed(process: Process, error: Error): void {
    this.fail('uncaught', `${process.name} ended with ${error.stack ?? error.message}`, error)
  }

  step(): boolean {
    // Here and not after the task, because its microtasks have run only now.
    this.onStep?.(this.#current)
    if (this.#stopped || this.failure !== undefined) return false
    const event = this.#queue.takeDue(this.#untilMs)
    if (event === undefined) {
      if (Number.isFinite(this.#untilMs)) this.nowMs = this.#untilMs
      return false
    }
    this.nowMs = event.at
    this.#execute(event)
    if (++this.steps > STEPS_MAX) this.fail('runaway', `more than ${this.steps} steps`)
    return true
  }

  escaped(error: Error): void {
    const process = this.#current
    // Errors of a dead process do not matter.
    if (process !== undefined && !process.alive && error.name !== 'LeakError') return
    this.fail('uncaught', `in ${process?.name ?? 'the world'}: ${error.stack ?? error.message}`, error)
  }

  #execute(event: QueuedEvent<Process | undefined>): void {
    const { owner, task } = event
    if (owner !== undefined) {
      if (!owner.alive) return
      if (owner.paused) {
        owner.backlog.due.push(event)
        return
      }
      owner.trap?.('task')
      if (!owner.alive) return
    }
    this.hash.number(event.at)
    this.hash.word(owner?.number ?? 0)
    this.#current = owner
    // An event that has fired can't be cancelled any more.
    event.task = undefined
    try {
      task!()
    } catch (thrown) {
      this.escaped(toError(thrown))
    }
  }

  #hostClock(host: string, clock: SpawnOptions['clock']): HostClock {
    return this.#hosts.getOrInsertComputed(host, () => new HostClock(clock?.rate, clock?.wallOffsetMs))
  }
}

function describe(death: Death): string {
  if (death === 'exit') return 'ends'
  return death === 'killed' ? 'is killed (kill -9)' : 'loses its power'
}
