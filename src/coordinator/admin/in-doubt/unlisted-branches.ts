import type { BranchId, Txid } from '../../../base/index.ts'
import { type BranchRecord, databaseOf } from '../../../protocol/index.ts'
import type { Coordinator } from '../../commit/index.ts'

/** A branch that is open according to the log, but that no database or participant lists. */
export interface UnlistedBranch {
  readonly txid: Txid
  readonly branch: BranchId
  /** The database, or the participant. */
  readonly source: string
  readonly endedBy: 'coordinators' | 'participant'
}

interface UnlistedBranchesParts {
  readonly coordinator: Pick<Coordinator, 'list' | 'awaited'>
  /** Whether a source could be read; undefined if it is neither configured nor connected. */
  readonly wasSeen: (source: string) => boolean | undefined
  /** Unconfigured databases with old branches. Undefined if this coordinator does not know their age. */
  readonly unconfigured: ReadonlySet<string> | undefined
}

/** The maximum number of open transactions to scan. */
const SCANNED_MAX = 10_000

/**
 * Finds open branches in the log whose source could not be read: a disconnected participant, or a database that is down
 * or not configured. Includes branches whose participant answers but has not acknowledged the decision: it may have
 * lost them.
 */
export function unlistedBranches(seen: UnlistedBranchesParts): readonly UnlistedBranch[] {
  const { coordinator } = seen
  const open = coordinator.list({ limit: SCANNED_MAX }).filter(({ state }) => state !== 'completed')
  return open.flatMap(({ txid, state, branches }) => {
    // Only the leader knows which branches have acknowledged.
    const awaited = state === 'preparing' ? undefined : coordinator.awaited(txid)
    return (awaited ?? branches)
      .filter((record) => isInDoubt(record, awaited !== undefined, seen))
      .map((record) => ({ txid, branch: record.branch, source: sourceOf(record), endedBy: endedByOf(record) }))
  })
}

function isInDoubt(
  record: BranchRecord,
  isAwaited: boolean,
  { wasSeen, unconfigured }: UnlistedBranchesParts,
): boolean {
  if (record.vote === 'readOnly') return false
  const source = sourceOf(record)
  const seen = wasSeen(source)
  if (endedByOf(record) === 'participant') return seen !== true || isAwaited
  // Young branches don't count: a running application acknowledges a moment after it has finished its branch.
  return seen === undefined ? (unconfigured?.has(source) ?? true) : !seen
}

function sourceOf(record: BranchRecord): string {
  return databaseOf(record) ?? record.participant
}

function endedByOf(record: BranchRecord): UnlistedBranch['endedBy'] {
  return databaseOf(record) === undefined ? 'participant' : 'coordinators'
}
