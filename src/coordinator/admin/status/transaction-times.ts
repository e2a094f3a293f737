import { type BranchId, type Clock, RecentMap, type Txid } from '../../../base/index.ts'
import type { BranchRecord, Outcome, Vote } from '../../../protocol/index.ts'
import type { TransactionTimesView } from '../../admin-api/index.ts'
import type { CoordinatorObserver } from '../../commit/index.ts'

/** A committed transaction that ended sooner is forgotten at once. */
const SLOW_MS = 250
/** Ended transactions, some 4 MB. */
const KEPT_MAX = 10_000
/** A leader takes no more at the same time. */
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
 * Remembers when things happened to the open transactions, and to the last ones that were slow or aborted. The log keeps no
 * times, because no replica reads a clock. So a new leader knows only what happens from then on.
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
      // A branch that only read has nothing to carry out.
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

  /** Since when this coordinator has watched, in ms since 1970; undefined unless it leads. */
  get sinceMs(): number | undefined {
    return this.#sinceMs
  }

  /** Undefined for a transaction that was quick, is long over, or began under another leader. */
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
