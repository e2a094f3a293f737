import type { ClusterId } from '../../base/index.ts'
import type { BranchTicket } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import { BranchOverError, ParticipantBusyError, WrongTicketError } from './errors.ts'

export function wrongTicket(
  { participant, cluster }: BranchTicket,
  name: string,
  clusterId: ClusterId,
): WrongTicketError {
  return new WrongTicketError(
    `the call is for ${participant} of cluster ${cluster}, but this is ${name} of cluster ${clusterId}. Nothing was changed. Check the URL that the application calls`,
  )
}

export function over({ txid, branch }: Pick<BranchKey, 'txid' | 'branch'>): BranchOverError {
  return new BranchOverError(
    `branch ${branch} of transaction ${txid} accepts no more calls, because the transaction is ending or over. Answer the caller with an error`,
  )
}

export function busy(name: string): ParticipantBusyError {
  return new ParticipantBusyError(
    `this instance of ${name} refuses new branches: too many are open, its disk is nearly full, or it is closing. Nothing was changed. Use another instance, or try again later`,
  )
}
