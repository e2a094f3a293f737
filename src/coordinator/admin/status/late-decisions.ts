import { databaseOf } from '../../../protocol/index.ts'
import type { LateDecisions } from '../../admin-api/index.ts'
import type { Coordinator } from '../../commit/index.ts'

/** A decision is normally acknowledged within milliseconds, and resent several times a second. */
const LATE_MS = 1_000
/** The maximum number of decided transactions to scan. */
const SCANNED_MAX = 10_000

/**
 * The late decisions of each service and key-value store. Empty on followers, because only the leader receives
 * acknowledgements.
 */
export function lateDecisions(
  coordinator: Pick<Coordinator, 'overdue'>,
  nowMs: number,
): ReadonlyMap<string, LateDecisions> {
  const late = new Map<string, LateDecisions>()
  // The oldest come first.
  for (const [{ sinceMs }, record] of coordinator.overdue(nowMs - LATE_MS, SCANNED_MAX)) {
    if (databaseOf(record) !== undefined) continue
    const { count = 0, oldestMs = nowMs - sinceMs } = late.get(record.participant) ?? {}
    late.set(record.participant, { count: count + 1, oldestMs })
  }
  return late
}
