import type { BranchRecord, CommitRequest, Reply } from '../../protocol/index.ts'
import { databaseParticipantName, executionOfJoined, refusal } from '../../protocol/index.ts'
import type { Coordinator } from '../commit/index.ts'

/** How long a reply waits for the branches to acknowledge the decision. */
const END_MS_MAX = 2_000

/** The gateway does not repeat the request itself, because its caller may be the one that holds the branch. */
const NOT_VISIBLE: Reply = {
  ...refusal(
    'OUTCOME_PENDING',
    undefined,
    'the commit is decided, but a database has not carried it out; see concordat in-doubt',
  ),
  retryable: false,
}

/** Whether this name is reserved for the coordinators, which vote under it. */
export function isDatabaseParticipant(participant: string): boolean {
  return participant.startsWith(databaseParticipantName('')) || executionOfJoined(participant) !== undefined
}

/**
 * Calls `done` when the coordinators have committed the database branches that they drive, so that the caller can read
 * its own writes. Waits at most two seconds. A caller of the gateway then gets a refusal, because it has only this answer.
 */
export function whenDatabasesEnded(
  coordinator: Pick<Coordinator, 'whenAcknowledged' | 'awaited'>,
  { txid, branches }: Pick<CommitRequest, 'txid' | 'branches'>,
  reply: Reply,
  done: (reply: Reply) => void,
): void {
  const isCommit = reply.kind === 'outcome' && reply.outcome.kind === 'committed'
  if (!isCommit || !branches.some(isOurs)) return done(reply)
  const isWithheld = (): boolean => branches.some(isOfGateway) && coordinator.awaited(txid)?.some(isOurs) !== false
  coordinator.whenAcknowledged(txid, isOurs, END_MS_MAX, () => done(isWithheld() ? NOT_VISIBLE : reply))
}

function isOurs({ participant }: BranchRecord): boolean {
  return isDatabaseParticipant(participant)
}

function isOfGateway({ participant }: BranchRecord): boolean {
  return participant.startsWith(databaseParticipantName(''))
}
