import type { BranchRecord, CommitRequest, Reply } from '../../protocol/index.ts'
import { joinedName } from '../../protocol/index.ts'
import type { Coordinator } from '../commit/index.ts'

/** How long a reply waits for the branches to acknowledge the decision. */
const END_MS_MAX = 2_000

/** Takes the position of the random run id in a joined name. A real run id is never all zeros. */
const OWN_RUN = '000000000000'

/**
 * The participant name for a configured database whose branches the coordinators verify and finish themselves, for
 * callers that do not use the client library. It has the form of a joined participant's name, so that the resolver,
 * `in-doubt` and `settle` can derive the database from it.
 */
export function databaseParticipantName(database: string): string {
  return joinedName(OWN_RUN, database)
}

/** Whether this name is reserved for the coordinators, which vote under it. */
export function isDatabaseParticipant(participant: string): boolean {
  return participant.startsWith(databaseParticipantName(''))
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
