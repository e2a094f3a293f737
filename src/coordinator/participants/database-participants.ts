import type { BranchRecord, CommitRequest, Reply } from '../../protocol/index.ts'
import { databaseParticipantName, executionOfJoined } from '../../protocol/index.ts'
import type { Coordinator } from '../commit/index.ts'

/** How long a reply waits for the branches to acknowledge the decision. */
const END_MS_MAX = 2_000

/** Whether this name is reserved for the coordinators, which vote under it. */
export function isDatabaseParticipant(participant: string): boolean {
  return participant.startsWith(databaseParticipantName('')) || executionOfJoined(participant) !== undefined
}

/**
 * Calls `done` when the coordinators have committed the database branches that they drive, so that the caller can read
 * its own writes. Waits at most two seconds, because the decision is final either way.
 */
export function whenDatabasesEnded(
  coordinator: Pick<Coordinator, 'whenAcknowledged'>,
  { txid, branches }: Pick<CommitRequest, 'txid' | 'branches'>,
  reply: Reply,
  done: () => void,
): void {
  const isCommit = reply.kind === 'outcome' && reply.outcome.kind === 'committed'
  if (isCommit && branches.some(isOurs)) coordinator.whenAcknowledged(txid, isOurs, END_MS_MAX, done)
  else done()
}

function isOurs({ participant }: BranchRecord): boolean {
  return isDatabaseParticipant(participant)
}
