import { type Clock, sleep, type Timer } from '../../../base/index.ts'
import type { EventRow, SagaRow } from '../journal/saga-rows.ts'
import type { ResultOrder } from '../replay/result-order.ts'
import { UNCONFIRMED_WAIT_MS, type Wait } from '../runner/suspended-sagas.ts'
import { Signal } from '../signal.ts'
import type { OwnedSaga } from './owned-saga.ts'

/** How long a function must be idle before its saga is suspended. */
export const IDLE_MS = 100
const POLL_MS_MIN = 500
const POLL_MS_MAX = 30_000

/**
 * Tracks the events that one run of a function is waiting for. When the function waits for nothing else, suspends the
 * saga: it then exists only in the journal.
 */
export class EventWaits {
  /**
   * Fires if the function continues after its saga was suspended, because it was also awaiting something other than the
   * events.
   */
  readonly resumed = new Signal()
  /** Defined once the saga is being suspended. Resolves to false if it can continue immediately. */
  suspension: Promise<boolean> | undefined
  /** Defined if the saga was suspended with a provisional wake-up time; see `SuspendedSagas`. */
  unconfirmed: Wait | undefined
  readonly #clock: Clock
  readonly #saga: OwnedSaga
  readonly #function: () => IdleFunction | undefined
  readonly #deadlineMs: number | undefined
  /** The database's clock minus the monotonic one. */
  readonly #offsetMs: number
  /** When each event times out, by the database's clock. */
  readonly #awaited = new Map<string, number | undefined>()
  #idleMs: number
  #idleSinceMs = 0
  #timer: Timer | undefined

  /** @param current returns the current run of the function */
  constructor(
    clock: Clock,
    saga: OwnedSaga,
    row: SagaRow,
    options: WaitOptions,
    current: () => IdleFunction | undefined,
  ) {
    this.#clock = clock
    this.#saga = saga
    this.#function = current
    this.#idleMs = options.idleMs
    this.#deadlineMs = options.deadlineMs === undefined ? undefined : row.begunMs + Math.ceil(options.deadlineMs)
    this.#offsetMs = row.begunMs + row.ageMs - clock.monotonicMs()
  }

  /** The idle time that the next run must observe before it suspends the saga. */
  get idleMs(): number {
    return this.#idleMs
  }

  add({ event, dueMs }: EventRow): void {
    this.#awaited.set(event, dueMs)
    this.touch()
  }

  delete(event: string): void {
    this.#awaited.delete(event)
  }

  /**
   * A saga is not suspended while one of its steps is running or backing off, so its events must be polled. In that
   * state this resolves at growing intervals, and when the event times out. Never resolves once the saga is suspended.
   *
   * @param round the number of times it has resolved for this event
   */
  async whileBusy({ dueMs = Number.POSITIVE_INFINITY }: EventRow, round: number): Promise<void> {
    const { pacer } = this.#saga
    do {
      const leftMs = dueMs - this.#offsetMs - this.#clock.monotonicMs()
      await sleep(this.#clock, Math.max(IDLE_MS, Math.min(leftMs, POLL_MS_MAX, POLL_MS_MIN * 1.5 ** round)))
      await pacer.unlessClosing()
    } while (!pacer.isBusy)
  }

  /** Resets the state for a new run of the function. */
  restart(): void {
    this.#awaited.clear()
  }

  /** Restarts the idle timer after any activity. */
  touch(): void {
    if (this.#awaited.size === 0) return
    this.stop()
    this.#idleSinceMs = this.#clock.monotonicMs()
    this.#timer = this.#clock.after(this.#idleMs, () => this.#suspend())
  }

  stop(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
    this.#timer = undefined
  }

  /**
   * Call this on every action of the function. @returns whether the saga is already suspended, so that the action needs
   * a new run
   */
  isTooLate(): boolean {
    if (this.suspension === undefined) return false
    if (!this.resumed.isFired) this.#idleMs = 2 * (this.#clock.monotonicMs() - this.#idleSinceMs)
    this.resumed.fire()
    return true
  }

  #suspend(): void {
    const run = this.#function()
    if (this.#awaited.size === 0 || run?.isIdle !== true) return
    const events = [...this.#awaited.keys()]
    const untilMs = this.#deadlineMs
    const wakeMs = Math.ceil(this.#offsetMs + this.#clock.monotonicMs() + UNCONFIRMED_WAIT_MS)
    const wakesAnyway = [untilMs, ...this.#awaited.values()].some((dueMs) => dueMs !== undefined && dueMs <= wakeMs)
    if (!wakesAnyway) this.unconfirmed = { owned: this.#saga.owned, events, untilMs }
    this.suspension = this.#saga.suspend(events, wakesAnyway ? untilMs : wakeMs, run.order.takeUnstored())
  }
}

interface IdleFunction {
  readonly isIdle: boolean
  readonly order: ResultOrder
}

interface WaitOptions {
  readonly idleMs: number
  readonly deadlineMs: number | undefined
}
