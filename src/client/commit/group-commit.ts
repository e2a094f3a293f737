import type { Clock, Timer } from '../../base/index.ts'

/** With fewer other transactions in PREPARE, waiting for them saves too little. */
const SIBLINGS_MIN = 2
const WAIT_MS_MAX = 5

interface Group {
  readonly members: (() => void)[]
  readonly timer: Timer
}

/**
 * Lets transactions that are prepared at nearly the same time ask for their decisions together, as `commit_delay` does in PostgreSQL.
 * They then share one message, one log entry and one durable write on each coordinator.
 *
 * The first of a group waits only while others are in PREPARE, and for at most half as long as its own PREPARE took. Transactions that
 * queue for the same row are never in PREPARE together, so they do not wait for each other.
 */
export class GroupCommit {
  readonly #clock: Clock
  #preparing = 0
  #group: Group | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Settles as `prepared` does, but resolves together with the others of its group. */
  join(prepared: Promise<unknown>): Promise<void> {
    const fromMs = this.#clock.monotonicMs()
    this.#preparing += 1
    return new Promise((resolve, reject) => {
      prepared.then(
        () => {
          this.#leavePrepare()
          this.#group ??= this.#open(this.#clock.monotonicMs() - fromMs)
          if (this.#group === undefined) resolve()
          else this.#group.members.push(resolve)
        },
        (error) => {
          this.#leavePrepare()
          reject(error)
        },
      )
    })
  }

  #leavePrepare(): void {
    this.#preparing -= 1
    if (this.#preparing === 0) this.#release()
  }

  #open(prepareMs: number): Group | undefined {
    const waitMs = Math.min(WAIT_MS_MAX, Math.floor(prepareMs / 2))
    if (waitMs === 0 || this.#preparing < SIBLINGS_MIN) return undefined
    return { members: [], timer: this.#clock.after(waitMs, () => this.#release()) }
  }

  #release(): void {
    const group = this.#group
    if (group === undefined) return
    this.#group = undefined
    this.#clock.cancel(group.timer)
    for (const resolve of group.members) resolve()
  }
}
