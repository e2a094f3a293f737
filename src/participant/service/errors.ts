import type { ClusterId } from '../../base/index.ts'
import { ConcordatError } from '../../base/index.ts'
import type { BranchTicket } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'

/** A call arrived for a branch whose transaction is ending or over. Answer the caller with an error. */
export class BranchOverError extends ConcordatError {
  readonly code = 'BRANCH_OVER'
}

/**
 * The call's ticket is for another cluster or participant, so it was sent to the wrong service. Nothing was changed.
 */
export class WrongTicketError extends ConcordatError {
  readonly code = 'BRANCH_WRONG_TICKET'
}

/**
 * This instance refuses new branches: too many are open, its disk is nearly full, or it is closing. Nothing was
 * changed.
 */
export class ParticipantBusyError extends ConcordatError {
  readonly code = 'PARTICIPANT_BUSY'
  override readonly retryable = true
}

export function wrongTicket(
  { participant, cluster }: BranchTicket,
  name: string,
  clusterId: ClusterId,
): WrongTicketError {
  return new WrongTicketError(
    `the call is for ${participant} of cluster ${cluster}, but this is ${name} of cluster ${clusterId}. Nothing was changed. Check the URL that the application calls`,
  )
}

export function branchOver({ txid, branch }: Pick<BranchKey, 'txid' | 'branch'>): BranchOverError {
  return new BranchOverError(
    `branch ${branch} of transaction ${txid} accepts no more calls, because the transaction is ending or over. Answer the caller with an error`,
  )
}

export function participantBusy(name: string): ParticipantBusyError {
  return new ParticipantBusyError(
    `this instance of ${name} refuses new branches: too many are open, its disk is nearly full, or it is closing. Nothing was changed. Use another instance, or try again later`,
  )
}
