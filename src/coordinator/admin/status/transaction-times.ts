import { type BranchId, type Clock, RecentMap, type Txid } from '../../../base/index.ts'
import type { BranchRecord, Outcome, Vote } from '../../../protocol/index.ts'
import type { TransactionTimesView } from '../../admin-api/index.ts'
import type { CoordinatorObserver } from '../../commit/index.ts'

/** The timeline of a committed transaction that finished faster is discarded. */
const SLOW_MS = 250
/** The maximum number of finished timelines to keep, about 4 MB. */
const KEPT_MAX = 10_000
/** Equal to the leader's default limit of open transactions. */
const OPEN_MAX = 100_000

interface BranchTimes {
  readonly branch: BranchId
  readonly participant: string
  votedMs: number | undefined
  endedMs: number | undefined
}

interface Times {
  readonly branches: readonly BranchTimes[]
  /** By the monotonic clock. */
  readonly requestedMs: number
  decidedMs: number | undefined
  outcome: Outcome['kind'] | undefined
}

/**
 * Records the timelines of open transactions, and of recent ones that were slow or aborted. The log contains no such
 * times, because no replica reads a clock. So a new leader has timelines only from the start of its term.
 */
export class TransactionTimes implements CoordinatorObserver {
  readonly #clock: Clock
  readonly #open = new RecentMap<Txid, Times>(OPEN_MAX)
  readonly #ended = new RecentMap<Txid, Times>(KEPT_MAX)
  #sinceMs: number | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  leading(): void {
    this.#open.clear()
    this.#sinceMs = this.#clock.wallMs()
  }

  following(): void {
    this.#open.clear()
    this.#sinceMs = undefined
  }

  requested(txid: Txid, branches: readonly BranchRecord[]): void {
    if (this.#open.has(txid) || this.#ended.has(txid)) return
    const times = branches.map(({ branch, participant, vote }) => {
      // A read-only branch takes no part in phase two.
      const endedMs = vote === 'readOnly' ? 0 : undefined
      return { branch, participant, votedMs: vote === undefined ? undefined : 0, endedMs }
    })
    const requestedMs = this.#clock.monotonicMs()
    this.#open.set(txid, { branches: times, requestedMs, decidedMs: undefined, outcome: undefined })
  }

  voted(txid: Txid, branch: BranchId, vote: Vote): void {
    const times = this.#open.get(txid)
    const voter = times?.branches.find((each) => each.branch === branch)
    if (times === undefined || voter === undefined || voter.votedMs !== undefined) return
    voter.votedMs = this.#clock.monotonicMs() - times.requestedMs
    if (vote === 'readOnly') voter.endedMs = voter.votedMs
  }

  decided(txid: Txid, outcome: Outcome): void {
    const times = this.#open.get(txid)
    if (times === undefined) return
    times.decidedMs = this.#clock.monotonicMs() - times.requestedMs
    times.outcome = outcome.kind
    this.#closeIfEnded(txid, times)
  }

  acknowledged(txid: Txid, branches: readonly BranchId[]): void {
    const times = this.#open.get(txid) ?? this.#ended.get(txid)
    if (times === undefined) return
    const ms = this.#clock.monotonicMs() - times.requestedMs
    for (const each of times.branches) if (branches.includes(each.branch)) each.endedMs ??= ms
    this.#closeIfEnded(txid, times)
  }

  /** When this leader began to record timelines, in ms since 1970; undefined on a follower. */
  get sinceMs(): number | undefined {
    return this.#sinceMs
  }

  /** Undefined for a transaction that was fast, has been evicted, or began under another leader. */
  of(txid: Txid): TransactionTimesView | undefined {
    const times = this.#open.get(txid) ?? this.#ended.get(txid)
    if (times === undefined) return undefined
    const { requestedMs, decidedMs, branches } = times
    const requestedAtMs = this.#clock.wallMs() - (this.#clock.monotonicMs() - requestedMs)
    return { requestedAtMs: Math.round(requestedAtMs), decidedMs, branches }
  }

  #closeIfEnded(txid: Txid, { outcome, branches, requestedMs }: Times): void {
    const isAborted = outcome === 'aborted'
    if (outcome === undefined || (!isAborted && branches.some(({ endedMs }) => endedMs === undefined))) return
    const times = this.#open.get(txid)
    if (times === undefined) return
    this.#open.delete(txid)
    if (!isAborted && this.#clock.monotonicMs() - requestedMs < SLOW_MS) return
    this.#ended.set(txid, times)
  }
}
