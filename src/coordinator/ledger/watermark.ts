import { BUCKET_SPAN_MS } from './outcome-table.ts'
import type { LedgerState } from './state.ts'

/** How much to remember. All times are in milliseconds. */
export interface WatermarkPolicy {
  /** The leader's wall clock. */
  readonly nowMs: number
  /** Finished transactions that are older may be forgotten. */
  readonly keepMs: number
  /** Beyond this number the oldest finished transactions may be forgotten. */
  readonly keepCount: number
  /**
   * The minimal distance between the watermark and now. A transaction that requests its commit later than this after
   * its txid was made is refused, so the value must exceed the longest transaction plus the difference of the clocks.
   */
  readonly fenceMs: number
}

/**
 * The watermark that a leader should propose; undefined when it would free nothing and is not worth a record.
 * It is always the end of a bucket, so that everything before it is really forgotten. Under steady load this gives one
 * record every eight seconds.
 */
export function suggestWatermark(state: LedgerState, policy: WatermarkPolicy): number | undefined {
  const fenceMs = policy.nowMs - policy.fenceMs
  const oldMs = policy.nowMs - policy.keepMs
  let excess = state.finished.count - policy.keepCount
  let suggestedMs: number | undefined
  for (const [number, count] of state.finished.countsByBucket()) {
    const endMs = (number + 1) * BUCKET_SPAN_MS
    if (endMs > fenceMs || (endMs > oldMs && excess <= 0)) break
    suggestedMs = endMs
    excess -= count
  }
  return suggestedMs
}
