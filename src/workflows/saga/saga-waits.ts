import { type Clock, sleep, type Timer } from '../../base/index.ts'
import type { AnswerOrder } from './answer-order.ts'
import type { EventRow, SagaRow } from './journal/saga-rows.ts'
import type { OwnedSaga } from './owned-saga.ts'
import { UNCONFIRMED_WAIT_MS, type Wait } from './resting-sagas.ts'
import { Signal } from './signal.ts'

/** How long a function must be idle before its saga is left as a row. */
export const IDLE_MS = 100
const POLL_MS_MIN = 500
const POLL_MS_MAX = 30_000

/** The events that one run of a function waits for. When it waits for nothing else, its saga is left as a row. */
export class SagaWaits {
  /** Resolves if the function goes on after its saga was left, because it had awaited something besides the events. */
  readonly resumed = new Signal()
  /** Defined once the saga is being left. Resolves to false when it can go on at once. */
  resting: Promise<boolean> | undefined
  /** Defined if the saga was left with a wake-up time that it does not need if the function stays idle. */
  unconfirmed: Wait | undefined
  readonly #clock: Clock
  readonly #saga: OwnedSaga
  readonly #function: () => IdleFunction | undefined
  readonly #deadlineMs: number | undefined
  /** The database's clock minus the monotonic one. */
  readonly #offsetMs: number
  /** When each event is late, by the database's clock. */
  readonly #awaited = new Map<string, number | undefined>()
  #idleMs: number
  #idleSinceMs = 0
  #timer: Timer | undefined

  /** @param current the run of the function that is under way */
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

  /** How long the next run must wait before it leaves the saga. */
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
   * A saga is not left while one of its steps runs or is retried. So this resolves from time to time while one does, and when the event is
   * late. Never resolves once the saga is left.
   *
   * @param round how often it has resolved for this event
   */
  async whileBusy({ dueMs = Number.POSITIVE_INFINITY }: EventRow, round: number): Promise<void> {
    const { pacer } = this.#saga
    do {
      const leftMs = dueMs - this.#offsetMs - this.#clock.monotonicMs()
      await sleep(this.#clock, Math.max(IDLE_MS, Math.min(leftMs, POLL_MS_MAX, POLL_MS_MIN * 1.5 ** round)))
      await pacer.unlessClosing()
    } while (!pacer.isBusy)
  }

  /** The function begins anew. */
  restart(): void {
    this.#awaited.clear()
  }

  /** Something has begun or ended, so the idle time starts again. */
  touch(): void {
    if (this.#awaited.size === 0) return
    this.stop()
    this.#idleSinceMs = this.#clock.monotonicMs()
    this.#timer = this.#clock.after(this.#idleMs, () => this.#rest())
  }

  stop(): void {
    if (this.#timer !== undefined) this.#clock.cancel(this.#timer)
    this.#timer = undefined
  }

  /** Call it when the function does anything. @returns whether that comes too late for this run */
  isTooLate(): boolean {
    if (this.resting === undefined) return false
    if (!this.resumed.isFired) this.#idleMs = 2 * (this.#clock.monotonicMs() - this.#idleSinceMs)
    this.resumed.fire()
    return true
  }

  #rest(): void {
    const run = this.#function()
    if (this.#awaited.size === 0 || run?.isIdle !== true) return
    const events = [...this.#awaited.keys()]
    const untilMs = this.#deadlineMs
    const wakeMs = Math.ceil(this.#offsetMs + this.#clock.monotonicMs() + UNCONFIRMED_WAIT_MS)
    const wakesAnyway = [untilMs, ...this.#awaited.values()].some((dueMs) => dueMs !== undefined && dueMs <= wakeMs)
    if (!wakesAnyway) this.unconfirmed = { owned: this.#saga.owned, events, untilMs }
    this.resting = this.#saga.rest(events, wakesAnyway ? untilMs : wakeMs, run.order.takeUnstored())
  }
}

interface IdleFunction {
  readonly isIdle: boolean
  readonly order: AnswerOrder
}

interface WaitOptions {
  readonly idleMs: number
  readonly deadlineMs: number | undefined
}
