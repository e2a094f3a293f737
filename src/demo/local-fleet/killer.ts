import { setTimeout as pause } from 'node:timers/promises'
import { toError } from '../../base/index.ts'

/** A process that is killed with SIGKILL and started again. */
export interface Victim {
  /** The name in messages. */
  readonly name: string
  readonly isRunning: boolean
  kill(): Promise<unknown>
  start(): Promise<void> | void
  /** Waits until it serves, unless `start` does that. */
  answering?(): Promise<void>
}

export interface KillerOptions {
  /** `stop` starts those of them that are down. */
  readonly victims: readonly Victim[]
  /** Called before a signal is sent, and before a process is started again. */
  readonly onFault?: (fault: 'kill' | 'start', victim: Victim) => void
  /** Called with the first error of a turn or a restart. */
  readonly onFailure?: (error: Error) => void
}

/** One step of a schedule: chooses victims and kills them. */
type Turn = () => Promise<void>

const POLL_MS = 50

/**
 * Kills processes while they work, and starts them again. The caller chooses the victims, in turns that never overlap.
 * An error ends the killing, and `stop` throws it.
 *
 * @example
 * const killer = new Killer({ victims })
 * killer.repeat(() => 500, () => killer.bounce(prng.pick(victims), 100))
 * await work()
 * await killer.stop()
 */
export class Killer {
  readonly #options: KillerOptions
  readonly #timers = new Set<NodeJS.Timeout>()
  /** Restarts that run beside the turns. */
  readonly #restarts = new Set<Promise<void>>()
  #turns = Promise.resolve()
  #isStopped = false
  #failure: Error | undefined

  constructor(options: KillerOptions) {
    this.#options = options
  }

  /** True after `stop`, or an error. */
  get isStopped(): boolean {
    return this.#isStopped
  }

  /**
   * Runs turns at a fixed rate. The first comes after half a period, so that a viewer soon sees a kill and the end of a
   * run does not coincide with one.
   */
  every(periodMs: number, turn: Turn): void {
    const tick = (): void => {
      this.#queue(turn)
      this.#after(periodMs, tick)
    }
    this.#after(periodMs / 2, tick)
  }

  /** Runs turns with a pause before each, so that the processes get time to work however slow the machine is. */
  repeat(pauseMs: () => number, turn: Turn): void {
    this.#after(pauseMs(), () => this.#queue(() => turn().then(() => this.repeat(pauseMs, turn))))
  }

  /** Resolves when they have ended. */
  async kill(...victims: readonly Victim[]): Promise<void> {
    for (const victim of victims) this.#options.onFault?.('kill', victim)
    await Promise.all(victims.map((victim) => victim.kill()))
  }

  /** Resolves when they serve. */
  async start(...victims: readonly Victim[]): Promise<void> {
    await Promise.all(victims.map((victim) => this.#launch(victim)))
    await Promise.all(victims.map((victim) => victim.answering?.()))
  }

  /** Kills a process, starts it after `downMs`, and resolves when it serves. */
  async bounce(victim: Victim, downMs: number): Promise<void> {
    await this.kill(victim)
    await pause(downMs)
    await this.start(victim)
  }

  /** Starts a process after `downMs`. Turns continue meanwhile. */
  startLater(victim: Victim, downMs: number, onStarted: () => void): void {
    this.#after(downMs, () => {
      const restart = this.#launch(victim).then(onStarted, (error: Error) => this.#fail(error))
      this.#restarts.add(restart)
      void restart.then(() => this.#restarts.delete(restart))
    })
  }

  /** Lets a turn wait for a condition. Ends early when the killer is stopped. */
  async until(isTrue: () => boolean): Promise<void> {
    while (!this.#isStopped && !isTrue()) await pause(POLL_MS)
  }

  /**
   * Lets the current turn finish, and starts every victim that is down. @throws the first error of a turn or a restart
   */
  async stop(): Promise<void> {
    this.#halt()
    await this.#turns
    await Promise.all(this.#restarts)
    if (this.#failure !== undefined) throw this.#failure
    const down = this.#options.victims.filter(({ isRunning }) => !isRunning)
    await Promise.all(down.map((victim) => this.#launch(victim)))
  }

  async #launch(victim: Victim): Promise<void> {
    this.#options.onFault?.('start', victim)
    try {
      await victim.start()
    } catch (cause) {
      throw new Error(`could not restart ${victim.name}: ${toError(cause).message}`, { cause })
    }
  }

  #after(delayMs: number, task: () => void): void {
    if (this.#isStopped) return
    const timer = setTimeout(() => {
      this.#timers.delete(timer)
      task()
    }, delayMs)
    this.#timers.add(timer)
  }

  #queue(turn: Turn): void {
    this.#turns = this.#turns
      .then(() => (this.#isStopped ? undefined : turn()))
      .catch((thrown: unknown) => this.#fail(toError(thrown)))
  }

  #fail(error: Error): void {
    this.#halt()
    if (this.#failure !== undefined) return
    this.#failure = error
    this.#options.onFailure?.(error)
  }

  #halt(): void {
    this.#isStopped = true
    for (const timer of this.#timers) clearTimeout(timer)
  }
}
