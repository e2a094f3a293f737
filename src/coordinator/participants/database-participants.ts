import type { BranchRecord, CommitRequest, Reply } from '../../protocol/index.ts'
import { joinedName } from '../../protocol/index.ts'
import type { Coordinator } from '../commit/index.ts'

/** How long a caller waits for its branches to end after the decision. */
const END_MS_MAX = 2_000

/** In place of a process's random number, which is never all zeros. */
const OWN_RUN = '000000000000'

/**
 * The participant that stands for a configured database whose branches the coordinators check and end themselves, for callers
 * without this project's client. The form is that of joined participants: the resolver, `in-doubt` and `settle` see the
 * database behind it.
 */
export function databaseParticipantName(database: string): string {
  return joinedName(OWN_RUN, database)
}

/** Whether the coordinators vote under this name, so that no one else may. */
export function isDatabaseParticipant(participant: string): boolean {
  return participant.startsWith(databaseParticipantName(''))
}

/**
 * Calls `done` when the branches of a commit that the coordinators end have ended, so that the caller then reads what
 * it wrote; or after two seconds, because the decision holds anyway.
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
