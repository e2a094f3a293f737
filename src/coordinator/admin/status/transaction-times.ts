import { type BranchId, ChurnMap, type Clock, RecentMap, type Txid } from '../../../base/index.ts'
import type { BranchRecord, Outcome, Vote } from '../../../protocol/index.ts'
import {
  type CauseCount,
  type RecentAnswer,
  type RecentTransaction,
  SLOW_TRANSACTION_MS,
  type TransactionCause,
  type TransactionTimesView,
} from '../../admin-api/index.ts'
import type { AdminParameters } from '../../admin-api/schemas/index.ts'
import type { CoordinatorObserver } from '../../commit/index.ts'

/** The maximum number of slow and aborted transactions to keep, about 5 MB. */
const KEPT_MAX = 10_000
/** The number of latest transactions to keep, however they ended. So few, that under load they are collected young. */
const LATEST_MAX = 64
const CAUSES_MAX = 50
/** Equal to the leader's default limit of open transactions. */
const OPEN_MAX = 100_000

interface BranchTimes {
  readonly branch: BranchId
  readonly participant: string
  votedMs: number | undefined
  endedMs: number | undefined
}

interface Times {
  readonly txid: Txid
  /** Empty if no commit was requested from this leader. */
  readonly branches: readonly BranchTimes[]
  /** By the monotonic clock. */
  readonly requestedMs: number
  decidedMs: number | undefined
  outcome: Outcome['kind'] | undefined
  cause: TransactionCause | undefined
}

/**
 * Records the timelines of open transactions, of the latest ones, and of those that were slow or aborted. The log contains
 * no such times, because no replica reads a clock. So a new leader has timelines only from the start of its term.
 */
export class TransactionTimes implements CoordinatorObserver {
  readonly #clock: Clock
  readonly #open = new ChurnMap<Txid, Times>()
  readonly #ended = new RecentMap<Txid, Times>(KEPT_MAX)
  /** A ring. */
  readonly #latest: Times[] = []
  #nextLatest = 0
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
    if (this.#open.size >= OPEN_MAX) this.#forgetOldest()
    this.#open.set(txid, {
      txid,
      branches: times,
      requestedMs,
      decidedMs: undefined,
      outcome: undefined,
      cause: undefined,
    })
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
    const nowMs = this.#clock.monotonicMs()
    const cause = outcome.kind === 'aborted' ? { reason: outcome.reason, participant: outcome.participant } : undefined
    if (times === undefined) {
      if (cause !== undefined && !this.#ended.has(txid))
        this.#keep({ txid, branches: [], requestedMs: nowMs, decidedMs: 0, outcome: outcome.kind, cause })
      return
    }
    times.decidedMs = nowMs - times.requestedMs
    times.outcome = outcome.kind
    times.cause = cause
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

  /** Undefined for a transaction that has been evicted, or whose commit was not requested from this leader. */
  of(txid: Txid): TransactionTimesView | undefined {
    const times = this.#open.get(txid) ?? this.#ended.get(txid) ?? this.#latest.find((each) => each.txid === txid)
    return times && this.#describe(times).times
  }

  /** Lists ended transactions, also those of this coordinator's earlier terms. */
  recent({ kind, reason, participant, limit }: AdminParameters<'recent'>): RecentAnswer {
    const all =
      kind === 'recent'
        ? [...this.#latest.slice(this.#nextLatest), ...this.#latest.slice(0, this.#nextLatest)]
        : [...this.#ended.values()].filter(({ outcome }) => (outcome === 'aborted') === (kind === 'aborted'))
    const isWanted = ({ cause }: Times): boolean =>
      reason === undefined || (cause?.reason === reason && cause.participant === participant)
    const newest = all.filter(isWanted).slice(-limit).reverse()
    return { transactions: newest.map((times) => this.#describe(times)), causes: this.#count(all) }
  }

  #count(all: readonly Times[]): readonly CauseCount[] {
    const counts = new Map<string, { cause: TransactionCause; count: number; requestedMs: number }>()
    for (const { cause, requestedMs } of all) {
      if (cause === undefined) continue
      const key = `${cause.reason} ${cause.participant}`
      counts.set(key, { cause, count: (counts.get(key)?.count ?? 0) + 1, requestedMs })
    }
    const largest = [...counts.values()].sort((a, b) => b.count - a.count).slice(0, CAUSES_MAX)
    return largest.map(({ cause, count, requestedMs }) => ({ ...cause, count, lastMs: this.#wallMsOf(requestedMs) }))
  }

  #describe({ txid, outcome = 'committed', cause, requestedMs, decidedMs, branches }: Times): RecentTransaction {
    const atMs = this.#wallMsOf(requestedMs)
    const times = branches.length === 0 ? undefined : { requestedAtMs: atMs, decidedMs, branches }
    return { txid, outcome, atMs, cause, times }
  }

  #wallMsOf(monotonicMs: number): number {
    return Math.round(this.#clock.wallMs() - (this.#clock.monotonicMs() - monotonicMs))
  }

  #closeIfEnded(txid: Txid, times: Times): void {
    const { outcome, branches, requestedMs } = times
    const isAborted = outcome === 'aborted'
    if (outcome === undefined || (!isAborted && branches.some(({ endedMs }) => endedMs === undefined))) return
    if (!this.#open.has(txid)) return
    this.#open.delete(txid)
    if (!isAborted && this.#clock.monotonicMs() - requestedMs >= SLOW_TRANSACTION_MS) times.cause = longestWait(times)
    this.#keep(times)
  }

  /** Many at a time, because a new iterator has to skip the slots of all keys that were deleted before. */
  #forgetOldest(): void {
    for (const txid of [...this.#open.keys()].slice(0, OPEN_MAX / 10)) this.#open.delete(txid)
  }

  #keep(times: Times): void {
    this.#latest[this.#nextLatest] = times
    this.#nextLatest = (this.#nextLatest + 1) % LATEST_MAX
    if (times.cause !== undefined) this.#ended.set(times.txid, times)
  }
}

/** The longest of a committed transaction's three phases, and the participant that finished it last. */
function longestWait({ branches, decidedMs = 0 }: Times): TransactionCause {
  const last = (key: 'votedMs' | 'endedMs') => branches.toSorted((a, b) => (b[key] ?? 0) - (a[key] ?? 0))[0]
  const [voter, acknowledger] = [last('votedMs'), last('endedMs')]
  const voteMs = voter?.votedMs ?? 0
  const acknowledgementMs = (acknowledger?.endedMs ?? 0) - decidedMs
  if (decidedMs - voteMs >= Math.max(voteMs, acknowledgementMs)) return { reason: 'decision', participant: undefined }
  if (voteMs >= acknowledgementMs) return { reason: 'vote', participant: voter?.participant }
  return { reason: 'acknowledgement', participant: acknowledger?.participant }
}
