import { hit, type SeamPoints } from '../../base/index.ts'
import { EntryKind, type RaftMessage } from '../../protocol/index.ts'
import type { WriteEffect } from '../raft/index.ts'
import type { DecisionLogHandler } from './decision-log.ts'

/** Hits the crash points of a turn's writes. It is not free, so call it only while failpoints are armed. */
export function hitWrites(writes: readonly WriteEffect[], moment: 'before-write' | 'durable', leads: boolean): void {
  const entries = writes.flatMap((write) => write.entries)
  if (writes.some(({ hardState }) => hardState !== undefined)) hit(`raft.vote.${moment}`)
  if (entries.some(({ kind }) => kind === EntryKind.configuration)) hit(`raft.configuration.${moment}`)
  if (entries.length > 0) hit(`raft.append.${leads ? 'leader' : 'follower'}.${moment}`)
}

/** The crash points of a node's messages to its peers. */
export const MESSAGE_POINTS: SeamPoints<{ send(message: RaftMessage): boolean }> = {
  send(message) {
    const step = stepOf(message)
    return step && { before: `raft.${step}.before-send`, after: `raft.${step}.sent` }
  },
}

/** The crash points of the state machine. */
export const APPLY_POINTS: SeamPoints<DecisionLogHandler> = {
  apply: () => ({ before: 'raft.apply.before', after: 'raft.apply.after' }),
}

/** Heartbeats, pre-votes and other messages that depend on no durable state have no crash points. */
function stepOf(message: RaftMessage) {
  switch (message.kind) {
    case 'requestVote':
      return message.preVote ? undefined : 'request-vote'
    case 'requestVoteResponse':
      return message.voteGranted && !message.preVote ? 'vote' : undefined
    case 'appendEntries':
      return message.entries.length > 0 ? 'append' : undefined
    case 'appendEntriesResponse':
      return 'append-ack'
    case 'installSnapshot':
      return message.data.length > 0 ? 'snapshot-chunk' : undefined
    case 'installSnapshotResponse':
      return 'snapshot-ack'
    case 'timeoutNow':
      return 'transfer'
    default:
      return undefined
  }
}
