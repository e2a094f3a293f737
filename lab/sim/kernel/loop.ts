import { toError } from '../../../src/base/index.ts'
import { LeakGuard } from './guard.ts'

/** Node's own function, saved before a guard replaces it. */
const yieldToNode = setImmediate

/** The number of macrotasks between two turns of Node's own event loop. */
const BATCH = 1_000

/** The simulation that the loop runs. */
export interface Stepper {
  /** Runs one macrotask. Returns false when the run is over. */
  step(): boolean
  /** Receives an error that no code caught: an exception in a microtask, an unhandled rejection or a leak. */
  escaped(error: Error): void
}

/**
 * Runs macrotasks until the stepper returns false. All microtasks run between two macrotasks, as Node guarantees for
 * consecutive immediates. The loop queues a whole batch of immediates at once, because one turn of Node's event loop
 * per macrotask costs five times as much (measured: 1.15 µs against 0.21 µs).
 *
 * A thread can do only one run at a time, because the guard and the handlers for uncaught errors are global.
 *
 * @param traced errors keep their stacks
 */
export async function drive(stepper: Stepper, traced: boolean): Promise<void> {
  const guard = new LeakGuard()
  const traps = new Traps((error) => stepper.escaped(error))
  const { stackTraceLimit } = Error
  guard.install((error) => stepper.escaped(error))
  traps.install()
  // The runs create many errors, and most of the cost of an error is its stack.
  Error.stackTraceLimit = traced ? stackTraceLimit : 0
  try {
    await new Promise<void>((resolve) => new Driver(stepper, guard, resolve).queueBatch())
  } finally {
    Error.stackTraceLimit = stackTraceLimit
    traps.remove()
    guard.remove()
  }
}

class Driver {
  readonly #stepper: Stepper
  readonly #guard: LeakGuard
  readonly #done: () => void
  #more = true
  readonly #stepOne = (): void => {
    if (this.#more) this.#more = this.#stepper.step()
  }

  constructor(stepper: Stepper, guard: LeakGuard, done: () => void) {
    this.#stepper = stepper
    this.#guard = guard
    this.#done = done
  }

  queueBatch(): void {
    yieldToNode(() => this.#guard.enter())
    for (let i = 0; i < BATCH; i++) yieldToNode(this.#stepOne)
    // A separate immediate, so that the microtasks of the last macrotask still run inside.
    yieldToNode(() => {
      this.#guard.leave()
      if (this.#more) this.queueBatch()
      else this.#done()
    })
  }
}

type EventHandler = (...parameters: unknown[]) => void
const EVENTS = ['uncaughtException', 'unhandledRejection'] as const

/** Receives uncaught errors of simulated code instead of the test runner, which would report them as its own. */
class Traps {
  readonly #onError: (error: Error) => void
  readonly #kept = new Map<string, EventHandler[]>()
  readonly #listener = (thrown: unknown): void => this.#onError(toError(thrown))

  constructor(onError: (error: Error) => void) {
    this.#onError = onError
  }

  install(): void {
    for (const event of EVENTS) {
      this.#kept.set(event, process.listeners(event as 'uncaughtException') as EventHandler[])
      process.removeAllListeners(event)
      process.on(event, this.#listener)
    }
  }

  remove(): void {
    for (const event of EVENTS) {
      process.removeListener(event, this.#listener)
      for (const listener of this.#kept.get(event) ?? []) process.on(event, listener as never)
    }
  }
}
