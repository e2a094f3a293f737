import type { Clock, Timer, Txid } from '../../../base/index.ts'
import { RUNNING_MAX } from '../../../protocol/wire/index.ts'

/** The limit per caller: a loop that never commits must not use up the shared capacity. */
export const CALLER_OPEN_MAX = 1_000

interface Open {
  readonly owner: string
  readonly timer: Timer
}

/**
 * The transactions that HTTP callers began here and have not ended. The gateway reports them to the coordinators as
 * running, or the resolver would treat their prepared branches as abandoned.
 */
export class OpenTransactions {
  readonly #clock: Clock
  readonly #open = new Map<Txid, Open>()
  readonly #counts = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get size(): number {
    return this.#open.size
  }

  /** The oldest first. */
  keys(): Iterable<Txid> {
    return this.#open.keys()
  }

  /** @returns false if the caller, or all callers together, have too many */
  begin(txid: Txid, owner: string, timeoutMs: number): boolean {
    const count = this.#counts.get(owner) ?? 0
    if (count >= CALLER_OPEN_MAX || this.#open.size >= RUNNING_MAX) return false
    this.#counts.set(owner, count + 1)
    this.#open.set(txid, { owner, timer: this.#clock.after(timeoutMs, () => this.end(txid)) })
    return true
  }

  end(txid: Txid): void {
    const open = this.#open.get(txid)
    if (open === undefined) return
    this.#open.delete(txid)
    this.#clock.cancel(open.timer)
    const count = this.#counts.get(open.owner)! - 1
    if (count > 0) this.#counts.set(open.owner, count)
    else this.#counts.delete(open.owner)
  }
}
