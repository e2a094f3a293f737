import type { Clock, Timer } from '../../base/index.ts'

/** With fewer other transactions in PREPARE, waiting for them saves too little. */
const SIBLINGS_MIN = 2
const WAIT_MS_MAX = 5

interface Group {
  readonly promise: Promise<void>
  readonly resolve: () => void
  readonly timer: Timer
}

/**
 * Lets transactions that are prepared at nearly the same time ask for their decisions together, as `commit_delay` does in PostgreSQL.
 * They then share one message, one log entry and one durable write on each coordinator.
 *
 * The first of a group waits only while others are in PREPARE, and for at most as long as its own PREPARE took. Transactions that
 * queue for the same row are never in PREPARE together, so they do not wait for each other.
 */
export class GroupCommit {
  readonly #clock: Clock
  #preparing = 0
  #group: Group | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Notes that a transaction begins PREPARE. Call `prepared` or `failed` afterwards. @returns the argument for `prepared` */
  preparing(): number {
    this.#preparing += 1
    return this.#clock.monotonicMs()
  }

  /** @returns resolves when the transaction's group asks for its decisions; undefined if it need not wait */
  prepared(fromMs: number): Promise<void> | undefined {
    this.#leavePrepare()
    this.#group ??= this.#open(this.#clock.monotonicMs() - fromMs)
    return this.#group?.promise
  }

  failed(): void {
    this.#leavePrepare()
  }

  #leavePrepare(): void {
    this.#preparing -= 1
    if (this.#preparing === 0) this.#release()
  }

  #open(prepareMs: number): Group | undefined {
    const waitMs = Math.min(WAIT_MS_MAX, Math.ceil(prepareMs))
    if (waitMs === 0 || this.#preparing < SIBLINGS_MIN) return undefined
    const { promise, resolve } = Promise.withResolvers<void>()
    return { promise, resolve, timer: this.#clock.after(waitMs, () => this.#release()) }
  }

  #release(): void {
    const group = this.#group
    if (group === undefined) return
    this.#group = undefined
    this.#clock.cancel(group.timer)
    group.resolve()
  }
}
