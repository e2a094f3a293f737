import type { Clock, Gid } from '../../base/index.ts'
import type { PreparedBranch } from '../../databases/sql/index.ts'
import type { ResolverOptions } from './resolver-options.ts'

export interface ListedBranch extends PreparedBranch {
  /** The monotonic time since which it has been prepared, at least. */
  readonly sinceMs: number
}

/** What this leadership knows of the prepared branches of one participant, those of other clusters included. */
export class LastListing {
  readonly #clock: Clock
  readonly #options: ResolverOptions
  #state: 'awaited' | 'succeeded' | 'failed' = 'awaited'
  /** The time of the last successful listing, or else of the beginning of the leadership. */
  #atMs: number
  #branches = new Map<Gid, ListedBranch>()

  constructor(clock: Clock, options: ResolverOptions) {
    this.#clock = clock
    this.#options = options
    this.#atMs = clock.monotonicMs()
  }

  get hasSucceeded(): boolean {
    return this.#state === 'succeeded'
  }

  /** Those of the last successful listing that the resolver has not ended since. */
  get branches(): readonly ListedBranch[] {
    return [...this.#branches.values()]
  }

  /**
   * The age of the oldest branch that had outlasted the grace time when it was listed. Younger ones have usually ended since. While
   * listings fail or are overdue, a branch may be as old as the last one. NaN while the first listing is awaited.
   */
  get oldestInDoubtMs(): number {
    const { graceMs, scanMs, callTimeoutMs } = this.#options
    const nowMs = this.#clock.monotonicMs()
    const isBlind = this.#state === 'failed' || nowMs - this.#atMs > scanMs + callTimeoutMs
    if (this.#state === 'awaited' && !isBlind) return Number.NaN
    return this.branches
      .filter(({ sinceMs }) => this.#atMs - sinceMs >= graceMs)
      .reduce(
        (oldestMs, { sinceMs }) => Math.max(oldestMs, nowMs - sinceMs),
        isBlind ? Math.max(1, nowMs - this.#atMs) : 0,
      )
  }

  /** A leadership begins. */
  reset(): void {
    this.succeeded([], new Map())
    this.#state = 'awaited'
  }

  /** @param ages how long each branch has been prepared */
  succeeded(branches: readonly PreparedBranch[], ages: ReadonlyMap<Gid, number>): void {
    this.#state = 'succeeded'
    this.#atMs = this.#clock.monotonicMs()
    this.#branches = new Map(branches.map((each) => [each.gid, { ...each, sinceMs: this.#atMs - ages.get(each.gid)! }]))
  }

  failed(): void {
    this.#state = 'failed'
  }

  ended(gid: Gid): void {
    this.#branches.delete(gid)
  }
}
