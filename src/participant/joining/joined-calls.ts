import { type BranchId, type Clock, RecentMap, type Txid } from '../../base/index.ts'
import { type JoinedHome, type JoinedResource, JoinedTransaction, type JoinedWork } from '../../client/index.ts'
import type { CallTicket } from '../../protocol/index.ts'
import { JOINING_DEFAULTS } from './options.ts'

const ESCAPES_MAX = 10_000

/**
 * The open calls that this process joined. In memory only: if the process dies, the databases roll back what was not
 * prepared, and the coordinators' resolver settles the rest.
 */
export class JoinedCalls {
  readonly #work: JoinedWork
  readonly #resources: ReadonlyMap<string, JoinedResource>
  readonly #home: JoinedHome | undefined
  readonly #calls = new Set<JoinedTransaction>()
  readonly #byBranch = new Map<string, JoinedTransaction>()
  readonly #escaped = new RecentMap<Txid, true>(ESCAPES_MAX)

  constructor(work: JoinedWork, resources: ReadonlyMap<string, JoinedResource>, home?: JoinedHome) {
    this.#home = home
    this.#work = work
    this.#resources = resources
  }

  get clock(): Clock {
    return this.#work.clock
  }

  get size(): number {
    return this.#calls.size
  }

  /** Removes calls that have ended. */
  sweep(): void {
    const nowMs = this.#work.clock.monotonicMs()
    for (const joined of this.#calls) if (joined.isSpent(nowMs)) this.#forget(joined)
  }

  /** Adds a call; undefined if another call holds one of its branch numbers, which means that the call was repeated. */
  join(ticket: CallTicket): JoinedTransaction | undefined {
    if (ticket.numbers.some((number) => this.find(ticket.txid, number)?.withholds(number))) return undefined
    const { slackMs } = JOINING_DEFAULTS
    const joined = new JoinedTransaction({
      ticket,
      work: this.#work,
      slackMs,
      home: this.#home,
      resource: (name) => this.#resources.get(name),
    })
    this.#calls.add(joined)
    for (const number of ticket.numbers) this.#byBranch.set(keyOf(ticket.txid, number), joined)
    return joined
  }

  find(txid: Txid, branch: BranchId): JoinedTransaction | undefined {
    return this.#byBranch.get(keyOf(txid, branch))
  }

  /** Whether work has escaped from a call of this transaction that has been removed. */
  hasEscaped(txid: Txid): boolean {
    return this.#escaped.has(txid)
  }

  values(): Iterable<JoinedTransaction> {
    return this.#calls
  }

  #forget(joined: JoinedTransaction): void {
    joined.dispose()
    if (joined.hasEscaped) this.#escaped.set(joined.txid, true)
    this.#calls.delete(joined)
    for (const number of joined.ticket.numbers)
      if (this.find(joined.txid, number) === joined) this.#byBranch.delete(keyOf(joined.txid, number))
  }
}

function keyOf(txid: Txid, branch: BranchId): string {
  return `${txid}/${branch}`
}
