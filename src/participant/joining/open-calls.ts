import { type Clock, Sampler } from '../../base/index.ts'
import type { JoinedTransaction } from '../../client/index.ts'

/** A statement that is still running at the next check may be waiting for a lock. */
const CHECK_EVERY_MS = 100

type Branch = JoinedTransaction['branches'][number]

/**
 * The calls that are working or voting in this process. It finds those that wait for a prepared branch of their own transaction: their lock
 * timeout would make that look like a conflict, which a new attempt can avoid.
 */
export class OpenCalls extends Sampler {
  /** Each with its ticket as it arrived. */
  readonly #calls = new Map<JoinedTransaction, string>()
  /** The running statement of each branch at the last check. */
  readonly #seen = new WeakMap<Branch, number>()

  constructor(clock: Clock) {
    super(clock, CHECK_EVERY_MS)
  }

  get size(): number {
    return this.#calls.size
  }

  get all(): readonly JoinedTransaction[] {
    return [...this.#calls.keys()]
  }

  add(call: JoinedTransaction, ticket: string): void {
    this.#calls.set(call, ticket)
    this.start()
  }

  delete(call: JoinedTransaction): void {
    this.#calls.delete(call)
  }

  /** The call that has joined with this ticket. */
  holderOf(ticket: string): JoinedTransaction | undefined {
    return this.#calls.entries().find(([, own]) => own === ticket)?.[0]
  }

  async sample(): Promise<void> {
    if (this.size === 0) return this.stop()
    const working = this.all.filter(({ phase }) => phase === 'working')
    await Promise.all(
      working.flatMap((call) => call.branches.map((each) => this.#isLong(each) && call.failIfSelfBlocked(each))),
    )
  }

  /** Whether the same statement was already running at the last check. */
  #isLong(branch: Branch): boolean {
    const statement = branch.session?.underWay
    const isLong = statement !== undefined && this.#seen.get(branch) === statement
    if (statement !== undefined) this.#seen.set(branch, statement)
    return isLong
  }
}
