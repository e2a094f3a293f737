import type { Gid } from '../../base/index.ts'
import type { ServerMessage } from '../../protocol/wire/index.ts'

/** PREPARE or GLOBAL-COMMIT/GLOBAL-ABORT: the messages that a coordinator sends to participants by itself. */
export type ParticipantMessage = Extract<ServerMessage, { kind: 'prepare' | 'decision' }> & {
  /** In the PREPARE for an execution, which goes to a configured database: the token that its call has reported. */
  readonly evidence?: string
}

/**
 * How a coordinator reaches participants in other processes (`service` and `kv` branches).
 * Their answers come back through `Coordinator.vote` and `Coordinator.ack`.
 */
export interface ParticipantClient {
  /**
   * Whether a message to this participant can ever arrive. False only if no participant of that name is configured or
   * registered: then a commit that needs its vote is aborted at once. True for a participant that is temporarily
   * unreachable: PREPARE is repeated until the deadline.
   */
  knows(participant: string): boolean
  /**
   * Whether `proof` shows that this participant voted commit for the branch. An application may include such a vote in
   * its commit request, but may not vote for other participants by itself.
   */
  hasVoted(participant: string, gid: Gid, proof: string): boolean
  /**
   * Sends the message once. It may get lost, because the coordinator repeats it until it has an answer. Must not throw.
   */
  send(participant: string, message: ParticipantMessage): void
}

/** For a coordinator without participants in other processes. */
export const noParticipants: ParticipantClient = { knows: () => false, hasVoted: () => false, send() {} }
