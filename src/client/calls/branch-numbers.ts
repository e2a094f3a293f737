import { BRANCHES_MAX, type BranchId } from '../../base/index.ts'

/** Maximum numbers for a call that sets no `branches`. */
const SHARE_MAX = 8

/**
 * The branch numbers that one process may use in a transaction. The client that begins it has all 64, and passes some on with each call
 * to a service. So no two branches have the same number, and no process needs to ask a coordinator.
 */
export class BranchNumbers {
  /** The numbers from here to `#end` were never used. */
  #next = 0
  #end: number
  readonly #others: BranchId[]

  /** @param numbers default: all 64 */
  constructor(numbers?: readonly BranchId[]) {
    this.#end = numbers === undefined ? BRANCHES_MAX : 0
    this.#others = [...(numbers ?? [])].reverse()
  }

  /** How many numbers are free. */
  get left(): number {
    return this.#end - this.#next + this.#others.length
  }

  /** Takes a number for a branch of this process; undefined when none is free. */
  take(): BranchId | undefined {
    if (this.#next < this.#end) return this.#next++ as BranchId
    return this.#others.pop()
  }

  /** Takes numbers for a call: `count`, or by default a quarter of the free ones. Undefined when too few are free. */
  share(count = Math.min(SHARE_MAX, Math.ceil(this.left / 4))): BranchId[] | undefined {
    if (count > this.left || count === 0) return undefined
    return Array.from({ length: count }, () =>
      this.#next < this.#end ? (--this.#end as BranchId) : this.#others.pop()!,
    )
  }

  /** Takes back numbers that a finished call did not use. */
  giveBack(numbers: readonly BranchId[]): void {
    this.#others.push(...numbers)
  }
}
