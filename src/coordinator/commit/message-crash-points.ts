import type { CallPoints, SeamPoints, Txid } from '../../base/index.ts'
import type { Reply } from '../../protocol/index.ts'
import type { LeadingCoordinator } from './leading-coordinator.ts'
import type { ParticipantClient } from './participant-client.ts'

/** The crash points of the messages that a leader receives, and of its answers. */
export const LEADER_POINTS: SeamPoints<LeadingCoordinator> = {
  begin: () => ({ before: 'coordinator.leading.before-continue', after: 'coordinator.leading.continued' }),
  commit: ({ txid }) => ({ txid, before: 'coordinator.request.received', callback: answerPoints(txid) }),
  abort: ({ txid }) => ({ callback: answerPoints(txid) }),
  inquire: ({ txid }) => ({ txid, before: 'coordinator.inquiry.received', callback: answerPoints(txid) }),
  ack(txid) {
    if (this.delivery.get(txid) === undefined) return undefined
    return { txid, before: 'coordinator.ack.before-count', after: 'coordinator.ack.counted' }
  },
}

/** The crash points of PREPARE and of decisions. */
export const PARTICIPANT_POINTS: SeamPoints<ParticipantClient> = {
  send: (_, { kind, txid }) => ({ txid, before: `coordinator.${kind}.before-send`, after: `coordinator.${kind}.sent` }),
}

function answerPoints(txid: Txid): (reply: Reply) => CallPoints | undefined {
  return (reply) => {
    const outcome = reply.kind === 'outcome' ? reply.outcome.kind : undefined
    if (outcome !== 'committed' && outcome !== 'aborted') return undefined
    return { txid, before: 'coordinator.answer.before-send', after: 'coordinator.answer.sent' }
  }
}
