import { shareInterval } from './shared-intervals.ts'

/** A pending timer; pass it to `Clock.cancel`. */
export type Timer = { readonly timer: unknown }

/** The seam for time. The simulator replaces it. Pure cores don't use it; they get ticks. */
export interface Clock {
  /** Monotonic milliseconds (fractional) from an arbitrary start, for deadlines and ages. */
  monotonicMs(): number
  /** Milliseconds since 1970. It can jump, so use it only for ids and for display. */
  wallMs(): number
  /** Calls `task` once after `delayMs`. Does not keep the process alive. */
  after(delayMs: number, task: () => void): Timer
  /** Calls `task` every `periodMs` until cancelled, the first time perhaps earlier. Does not keep the process alive. */
  every(periodMs: number, task: () => void): Timer
  cancel(timer: Timer): void
  /** Keeps the process alive until the returned function is called. The simulator omits it. */
  hold?(): () => void
  /** Calls `task` after this turn of the event loop, when Node.js has reported its unhandled rejections. The simulator omits it. */
  afterTurn?(task: () => void): void
}

/** The longest delay of a Node.js timer, about 24 days. A longer one would fire after 1 ms. */
const DELAY_MS_MAX = 2 ** 31 - 1

/** The number of open holds. They share one timer, because Node ends a process that only waits for promises. */
let holds = 0
let holdTimer: NodeJS.Timeout | undefined

function hold(): () => void {
  holdTimer ??= setInterval(() => {}, DELAY_MS_MAX)
  if (holds++ === 0) holdTimer.ref()
  let isOver = false
  return () => {
    if (isOver) return
    isOver = true
    if (--holds === 0) holdTimer?.unref()
  }
}

/** Tasks with at least this period gain nothing from sharing a timer. */
const RARE_MS = 60_000

export const systemClock: Clock = {
  hold,
  // Bound now, because an application's tests may replace the timers later.
  afterTurn: setImmediate.bind(undefined),
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  after: (delayMs, task) => ({ timer: setTimeout(task, Math.min(delayMs, DELAY_MS_MAX)).unref() }),
  every: (periodMs, task) => ({
    timer:
      periodMs < RARE_MS ? shareInterval(periodMs, task) : setInterval(task, Math.min(periodMs, DELAY_MS_MAX)).unref(),
  }),
  cancel: ({ timer }) => {
    if (typeof timer === 'function') timer()
    else clearTimeout(timer as NodeJS.Timeout)
  },
}

/** Resolves after `delayMs` of `clock`'s time. */
export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.after(delayMs, resolve))
}

/** Settles as `work` does, or resolves with undefined after `ms`. The work itself continues. */
export function waitAtMost<T>(clock: Clock, ms: number, work: Promise<T>): Promise<T | undefined> {
  return new Promise((resolve, reject) => settleWithin(clock, ms, work, resolve, reject, () => resolve(undefined)))
}

/** Settles as `work` does, or rejects with `late(ms)` after `ms`. The work itself continues. */
export function withinTime<T>(clock: Clock, ms: number, work: Promise<T>, late = noAnswer): Promise<T> {
  return new Promise((resolve, reject) => settleWithin(clock, ms, work, resolve, reject, () => reject(late(ms))))
}

/** Calls one function, once: `resolved` or `rejected` with the result of `work`, or `late` after `ms`. The work itself continues. */
export function settleWithin<T>(
  clock: Clock,
  ms: number,
  work: Promise<T>,
  resolved: (value: T) => void,
  rejected: (error: unknown) => void,
  late = (): void => rejected(noAnswer(ms)),
): void {
  let isLate = false
  const timer = clock.after(ms, () => {
    isLate = true
    late()
  })
  const inTime = (): boolean => {
    clock.cancel(timer)
    return !isLate
  }
  work.then(
    (value) => void (inTime() && resolved(value)),
    (error) => void (inTime() && rejected(error)),
  )
}

function noAnswer(ms: number): Error {
  return new Error(`no answer within ${ms} ms`)
}

/**
 * Runs `work` and keeps the process alive until it has settled. Wrap every call that an application awaits: the clock's
 * timers don't keep the process alive, so it could exit while the caller still waits.
 *
 * @param clock default: the system clock
 */
export async function awake<T>(clock: Clock = systemClock, work: () => Promise<T>): Promise<T> {
  const release = clock.hold?.()
  try {
    return await work()
  } finally {
    release?.()
  }
}
