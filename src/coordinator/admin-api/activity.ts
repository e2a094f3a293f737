import type { AbortReason, Outcome } from '../../protocol/index.ts'
import type { TransactionTimesView } from './settle.ts'

// What a coordinator with an HTTP gateway records for the console while it leads. All of it is in bounded buffers in
// its memory, outside the replicated state.

/** About one second of a leader's work. Latencies run from the commit request to the decision. */
export type ActivitySample = readonly [
  endMs: number,
  committed: number,
  aborted: number,
  p50Ms: number | null,
  p99Ms: number | null,
  oldestInDoubtMs: number | null,
]

/** A coordinator began to lead. */
export interface TermStart {
  readonly term: number
  readonly atMs: number
}

/** The last hour, oldest first. Times are in ms since 1970. */
export interface ActivityHistory {
  readonly samples: readonly ActivitySample[]
  readonly terms: readonly TermStart[]
}

export type RecentKind = 'recent' | 'slow' | 'aborted'

/** A committed transaction is slow if its last branch ended at least this long after the commit request. */
export const SLOW_TRANSACTION_MS = 250

/** Why a transaction was aborted, or for what a slow one waited longest. */
export interface TransactionCause {
  readonly reason: AbortReason | 'vote' | 'decision' | 'acknowledgement'
  readonly participant?: string | undefined
}

export interface RecentTransaction {
  readonly txid: string
  readonly outcome: Outcome['kind']
  /** When its commit was requested, or it was aborted without a request. In ms since 1970. */
  readonly atMs: number
  readonly cause: TransactionCause | undefined
  /** Undefined if no commit was requested from this leader. */
  readonly times: TransactionTimesView | undefined
}

export interface CauseCount extends TransactionCause {
  readonly count: number
  readonly lastMs: number
}

/** The answer to `recent`. */
export interface RecentAnswer {
  /** The newest first. */
  readonly transactions: readonly RecentTransaction[]
  /** Of all remembered transactions of this kind, whatever the filter. */
  readonly causes: readonly CauseCount[]
}
