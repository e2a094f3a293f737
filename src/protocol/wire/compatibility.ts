import { withoutWitnessMark } from '../transaction.ts'
import { CLAIMS_MINOR, type Message } from './messages.ts'

/**
 * The first minor version that supports `message`. A frame is never sent to an older side, which would treat it as
 * damage and close the connection.
 *
 * 1.0: everything else.
 * 1.1: leadership transfer, reads from followers, snapshots, doubtful members, the last committed entry in a vote
 * refusal.
 * 1.2: deadlocks over several databases; participants that contradict a decision, or list their branches in doubt.
 * 1.3: applications report which transactions they run, and learn which databases are not configured at the
 * coordinators.
 * 1.4: a request to commit, PREPARE and a decision name the sender's span. It is left out for an older side.
 * An idle leader slows its heartbeats.
 * 1.5: applications claim their txids; a participant also lists its overdue branches without a vote; an outcome names
 * the participants that have not committed yet; a span comes with its `tracestate`.
 */
export function minorOf(message: Message): number {
  switch (message.kind) {
    case 'timeoutNow':
    case 'readIndex':
    case 'readIndexResponse':
    case 'installSnapshot':
    case 'installSnapshotResponse':
      return 1
    case 'requestVote':
      return message.leadershipTransfer ? 1 : 0
    case 'requestVoteResponse':
      return message.committed === undefined ? 0 : 1
    case 'appendEntriesResponse':
      return message.doubtful ? 1 : 0
    case 'waiting':
    case 'lockWaits':
    case 'deadlock':
    case 'blocking':
    case 'heuristic':
    case 'inDoubt':
    case 'askInDoubt':
      return 2
    case 'running':
    case 'unconfigured':
      return 3
    case 'rest':
      return 4
    case 'claim':
    case 'claimed':
      return CLAIMS_MINOR
    default:
      return 0
  }
}

/**
 * Converts `message` for an older side. Before 1.3 evidence had neither a suffix after `@` nor a witness mark, and such
 * a release cannot use evidence that has one.
 */
export function convertFor(minor: number, message: Message): Message {
  if (message.kind === 'inDoubt' && minor < CLAIMS_MINOR) return { ...message, unvoted: undefined }
  if (message.kind === 'outcome' && minor < CLAIMS_MINOR) return { ...message, uncommitted: undefined }
  if ('trace' in message && message.trace?.tracestate !== undefined && minor < 5)
    return convertFor(minor, { ...message, trace: { traceparent: message.trace.traceparent } })
  if (minor >= 4) return message
  if ('trace' in message && message.trace !== undefined) return convertFor(minor, { ...message, trace: undefined })
  if (minor >= 3) return message
  switch (message.kind) {
    case 'commit':
    case 'abort':
      return {
        ...message,
        branches: message.branches.map((branch) => ({ ...branch, evidence: legacyEvidence(branch.evidence) })),
      }
    case 'vote':
      return { ...message, evidence: legacyEvidence(message.evidence) }
    default:
      return message
  }
}

function legacyEvidence(evidence: string | undefined): string | undefined {
  return (withoutWitnessMark(evidence) ?? evidence)?.replace(/^(\d+)@.*$/, '$1')
}
