import { AsyncResource } from 'node:async_hooks'

/** The maximum number of tasks in one turn: thousands of connections must not all send their heartbeats at once. */
const TASKS_MAX = 64

/**
 * Timers run outside any caller's async context; otherwise they would retain the transaction that added the first task.
 */
const module = new AsyncResource('SharedIntervals')

class SharedInterval {
  readonly #periodMs: number
  readonly #tasks = new Set<() => void>()
  #timer: NodeJS.Timeout | undefined

  constructor(periodMs: number) {
    this.#periodMs = periodMs
  }

  get isFull(): boolean {
    return this.#tasks.size >= TASKS_MAX
  }

  add(task: () => void): void {
    this.#tasks.add(task)
    if (this.#timer === undefined) this.#arm()
  }

  remove(task: () => void): void {
    this.#tasks.delete(task)
    if (this.#tasks.size > 0) return
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  /** Wakes at multiples of the period, so that a period of a second wakes together with one of half a second. */
  #arm(): void {
    const leftMs = this.#periodMs - (performance.now() % this.#periodMs)
    // A timer may be a little early.
    const delayMs = leftMs < this.#periodMs / 4 ? leftMs + this.#periodMs : leftMs
    const wake = (): void => {
      this.#arm()
      for (const task of this.#tasks) task()
    }
    this.#timer = module.runInAsyncScope(() => setTimeout(wake, delayMs).unref())
  }
}

const intervals = new Map<number, SharedInterval[]>()

/**
 * Calls `task` every `periodMs`, the first time within 1.25 periods. Tasks with equal periods share a timer, because an
 * idle process pays for each time it wakes. The timer does not keep the process alive.
 *
 * @returns a function that cancels the task
 */
export function shareInterval(periodMs: number, task: () => void): () => void {
  const all = intervals.getOrInsert(periodMs, [])
  const interval = all.find(({ isFull }) => !isFull) ?? new SharedInterval(periodMs)
  if (!all.includes(interval)) all.push(interval)
  // Each task keeps the context of its caller, as with a timer of its own.
  const own = AsyncResource.bind(() => task())
  interval.add(own)
  return () => interval.remove(own)
}
