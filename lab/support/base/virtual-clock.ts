import type { Clock, Timer } from '../../../src/base/clock.ts'

interface Waiting {
  dueMs: number
  readonly order: number
  readonly periodMs: number | undefined
  readonly task: () => void
}

/** A clock that moves only when a test moves it. */
export class VirtualClock implements Clock {
  #nowMs = 1_000
  #wallAheadMs: number
  #order = 0
  readonly #waiting = new Set<Waiting>()

  constructor(wallMs = 1_750_000_001_000) {
    this.#wallAheadMs = wallMs - this.#nowMs
  }

  monotonicMs(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#nowMs + this.#wallAheadMs
  }

  /** Sets the wall clock. */
  jump(ms: number): void {
    this.#wallAheadMs += ms
  }

  after(delayMs: number, task: () => void): Timer {
    return this.#add(delayMs, undefined, task)
  }

  every(periodMs: number, task: () => void): Timer {
    return this.#add(periodMs, periodMs, task)
  }

  cancel({ timer }: Timer): void {
    this.#waiting.delete(timer as Waiting)
  }

  /** The number of active timers. */
  get timers(): number {
    return this.#waiting.size
  }

  /** Moves the time forward and runs what is due, in order. Promises settle in between. */
  async advance(ms: number): Promise<void> {
    const untilMs = this.#nowMs + ms
    await settle()
    for (let next = this.#next(untilMs); next !== undefined; next = this.#next(untilMs)) {
      this.#fire(next)
      await settle()
    }
    this.#nowMs = untilMs
  }

  /** Moves the time forward in one step, as for a process that was paused: each timer that is due fires once. */
  leap(ms: number): void {
    this.#nowMs += ms
    for (const waiting of [...this.#waiting]) {
      if (waiting.dueMs <= this.#nowMs && this.#waiting.has(waiting)) this.#fire(waiting)
    }
  }

  /** Moves the time to the next timer, if there is one, and fires it. Returns how much time has passed. */
  fireNext(): number {
    const fromMs = this.#nowMs
    const next = this.#next(Number.POSITIVE_INFINITY)
    if (next !== undefined) this.#fire(next)
    return this.#nowMs - fromMs
  }

  #fire(waiting: Waiting): void {
    this.#nowMs = Math.max(this.#nowMs, waiting.dueMs)
    if (waiting.periodMs === undefined) this.#waiting.delete(waiting)
    else waiting.dueMs = this.#nowMs + waiting.periodMs
    waiting.task()
  }

  #add(delayMs: number, periodMs: number | undefined, task: () => void): Timer {
    const waiting = { dueMs: this.#nowMs + delayMs, order: this.#order++, periodMs, task }
    this.#waiting.add(waiting)
    return { timer: waiting }
  }

  #next(untilMs: number): Waiting | undefined {
    let first: Waiting | undefined
    for (const waiting of this.#waiting) {
      if (waiting.dueMs > untilMs) continue
      const earlier = first === undefined || waiting.dueMs < first.dueMs
      if (earlier || (waiting.dueMs === first?.dueMs && waiting.order < first.order)) first = waiting
    }
    return first
  }
}

/** Lets every promise settle that can. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 3; i++) await new Promise<void>((resolve) => setImmediate(resolve))
}
