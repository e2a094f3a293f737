import {
  type BranchId,
  type ClusterId,
  isExecution,
  MalformedIdError,
  makeGid,
  parseGid,
  type Txid,
} from '../base/index.ts'

/** The HTTP header that names the branch of a call to a service. */
export const BRANCH_HEADER = 'concordat-tx'

/**
 * The HTTP header with which a service votes in its answer to such a call: `gid;commit;proof`. The gid protects against
 * caches and proxies that mix up answers. The proof shows the coordinators that the vote comes from the service. The
 * only possible vote is `commit`: a service that can't commit fails the call.
 */
export const VOTE_HEADER = 'concordat-vote'

export function formatVote(gid: string, proof: string): string {
  return `${gid};commit;${proof}`
}

const PROOF = /^[0-9a-f]{64}$/

/** Extracts the proof from a value of `VOTE_HEADER`; undefined if it is not a vote for this branch. */
export function proofOfVote(value: string, gid: string): string | undefined {
  const beginning = formatVote(gid, '')
  const proof = value.slice(beginning.length)
  return value.startsWith(beginning) && PROOF.test(proof) ? proof : undefined
}

/** The branch of a call, as sent to the service. */
export interface BranchTicket {
  readonly cluster: ClusterId
  readonly txid: Txid
  readonly branch: BranchId
  /** The name under which the application enlisted the service. */
  readonly participant: string
  /** The time left until the transaction's deadline when the call was made. */
  readonly timeoutMs: number
  /**
   * P1: the service must not vote in its response, because a joined call has enlisted it. The commit may leave that call out, and the
   * coordinators later take a prepared branch of a finished commit for one of its own.
   */
  readonly forbidsEarlyVote?: boolean
}

/**
 * `gid;participant;milliseconds`, in plain characters that are safe in headers, message properties and logs. A leading zero in the
 * milliseconds means `forbidsEarlyVote`, because earlier releases refuse a ticket with more fields.
 */
const TICKET = /^([A-Za-z0-9_-]{1,60});([A-Za-z0-9._-]{1,64});(\d{1,15})$/

export function formatBranchTicket(ticket: BranchTicket): string {
  const { cluster, txid, branch, participant, timeoutMs, forbidsEarlyVote } = ticket
  return `${makeGid(cluster, txid, branch)};${participant};${forbidsEarlyVote ? '0' : ''}${Math.max(0, Math.ceil(timeoutMs))}`
}

/** @throws MalformedIdError unless `text` came from `formatBranchTicket` */
export function parseBranchTicket(text: string): BranchTicket {
  const [, gid = '', participant = '', timeout = ''] = TICKET.exec(text) ?? []
  const identity = parseGid(gid)
  if (identity === undefined || isExecution(identity.branch)) {
    throw new MalformedIdError(
      `${JSON.stringify(text.slice(0, 200))} is not a branch ticket; pass on the value of the ${BRANCH_HEADER} header unchanged`,
    )
  }
  return {
    ...identity,
    participant,
    timeoutMs: Number(timeout),
    ...(/^0./.test(timeout) && { forbidsEarlyVote: true }),
  }
}
