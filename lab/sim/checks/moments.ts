import { isJoint, isVoterIn, type Raft, type RaftEffect } from '../../../src/consensus/raft/index.ts'
import { EntryKind, type RaftMessage } from '../../../src/protocol/raft-messages.ts'
import type { Moment } from '../faults/fault.ts'

/** The decisive moment that an effect of a core shows, if any. */
export function momentIn(effect: RaftEffect, core: Raft): Moment | undefined {
  switch (effect.kind) {
    case 'roleChanged':
      return effect.role === 'leader' ? 'elected' : undefined
    case 'write':
      return leads(core) && effect.entries.some(({ kind }) => kind === EntryKind.configuration) ? 'change' : undefined
    case 'configurationChanged':
      if (!leads(core)) return undefined
      if (!isVoterIn(effect.configuration, core.status().nodeId)) return 'removed'
      return isJoint(effect.configuration) ? 'joint' : undefined
    case 'installSnapshot':
      return 'install'
    default:
      return undefined
  }
}

/** The decisive moment that an outgoing message shows, if any. */
export function momentOf(message: RaftMessage): Moment | undefined {
  switch (message.kind) {
    case 'requestVoteResponse':
      return message.voteGranted && !message.preVote ? 'vote' : undefined
    case 'installSnapshot':
      return message.data.length > 0 ? 'chunk' : undefined
    default:
      return undefined
  }
}

function leads(core: Raft): boolean {
  return core.status().role === 'leader'
}
