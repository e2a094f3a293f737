import type { BranchId, Txid } from '../../base/index.ts'
import type { BranchRecord, Reply } from '../../protocol/index.ts'
import { resourceOfJoined } from '../../protocol/index.ts'
import type { Connection, Hello, Message } from '../../protocol/wire/index.ts'
import type { Coordinator, ParticipantMessage } from '../commit/index.ts'
import type { DeadlockDetector } from '../deadlock/index.ts'
import type { HeldBranches, ParticipantRegistry } from '../participants/index.ts'
import type { Resolver } from '../resolver/index.ts'
import { type LeaderHintOf, ServerSession } from './server-session.ts'

/** With more bytes queued for one instance, messages go to another one or wait until the coordinator resends them. */
const QUEUE_BYTES_MAX = 1024 * 1024

export interface ParticipantServices {
  readonly coordinator: Pick<Coordinator, 'vote' | 'ack' | 'inquire' | 'awaited' | 'heuristic'>
  readonly resolver: Pick<Resolver, 'asked'>
  readonly registry: Pick<ParticipantRegistry, 'voted' | 'acknowledged'>
  readonly deadlocks: Pick<DeadlockDetector, 'lockWaits' | 'leave'>
  readonly hint: LeaderHintOf
  readonly onEnd: (session: ParticipantSession, reason: Error) => void
}

/** One connection of a participant's instance: sends PREPARE and decisions, receives votes, ACKs and INQUIREs. */
export class ParticipantSession extends ServerSession {
  /** The participant's name, which all its instances share. */
  readonly name: string
  readonly #services: ParticipantServices
  /** The answer to the pending `askInDoubt` request, whose id is `#lastRequestId`. */
  #inDoubtReply: PromiseWithResolvers<HeldBranches> | undefined
  #lastRequestId = 0

  constructor(connection: Connection, services: ParticipantServices) {
    super(connection, services.hint)
    this.name = (connection.remote as Hello).name
    this.#services = services
    connection.onMessage = (message) => this.#receive(message)
    connection.onClose = (reason) => {
      this.#inDoubtReply?.reject(reason)
      services.deadlocks.leave(this)
      services.onEnd(this, reason)
    }
  }

  /** @returns false if it was not sent, because the connection is closed or its queue is full */
  send(message: ParticipantMessage): boolean {
    return this.connection.bytesQueued < QUEUE_BYTES_MAX && this.connection.send(message)
  }

  /**
   * Asks the instance for its branches in doubt. Concurrent callers share one request.
   *
   * @throws Error if the request can't be sent, or the instance disconnects
   */
  async inDoubt(): Promise<HeldBranches> {
    if (this.#inDoubtReply !== undefined) return this.#inDoubtReply.promise
    if (!this.connection.send({ kind: 'askInDoubt', requestId: ++this.#lastRequestId })) throw new Error(CANNOT_ASK)
    this.#inDoubtReply = Promise.withResolvers<HeldBranches>()
    return this.#inDoubtReply.promise
  }

  #receive(message: Message): void {
    const { coordinator, registry } = this.#services
    switch (message.kind) {
      case 'vote':
        registry.voted(message.txid, message.branch, this)
        return coordinator.vote(message.txid, message.branch, message.vote, message.evidence, this.name)
      case 'ack':
        registry.acknowledged(message.txid, message.branches)
        return coordinator.ack(message.txid, message.branches, this.name)
      case 'inquire':
        // The branches of a joined participant are in databases, which the resolver scans.
        if (resourceOfJoined(this.name) === undefined) this.#services.resolver.asked(this.name, message.txid)
        return coordinator.inquire({ ...message, holder: { name: this.name } }, (reply) =>
          this.reply(message, message.settle ? reply : this.#replyToUnvoted(message.txid, reply)),
        )
      case 'heuristic':
        if (!this.#isAwaited(message.txid, message.branch)) return
        registry.acknowledged(message.txid, [message.branch])
        return coordinator.heuristic(message.txid, message.branch, message.found)
      case 'waiting':
        // From a joining service of 0.5.0. Its deadlocks end at the deadline.
        return
      case 'inDoubt':
        return this.#answered(message)
      case 'lockWaits':
        return this.#services.deadlocks.lockWaits(this, this.name, message.waits)
      default:
        return this.close(`a coordinator does not accept ${message.kind} messages from participants`)
    }
  }

  #answered({ requestId, count, branches, unvoted }: Extract<Message, { kind: 'inDoubt' }>): void {
    if (requestId !== this.#lastRequestId) return
    this.#inDoubtReply?.resolve({ count, branches, ...(unvoted && { unvoted }) })
    this.#inDoubtReply = undefined
  }

  /**
   * Answers an inquiry without `settle`, which comes from an instance that has not voted. P1: a commit covers only the
   * branches that it names. If it awaits no acknowledgement of this participant, it either never named a branch here,
   * or another instance has committed it. In both cases the instance must discard its work, and `forgotten` makes it do
   * so.
   */
  #replyToUnvoted(txid: Txid, reply: Reply): Reply {
    if (reply.kind !== 'outcome' || reply.outcome.kind !== 'committed') return reply
    return this.#isAwaited(txid) === false ? { kind: 'outcome', outcome: { kind: 'forgotten' } } : reply
  }

  /**
   * Whether a decision awaits this participant's acknowledgement, for `branch` or any branch. Undefined on a follower.
   */
  #isAwaited(txid: Txid, branch?: BranchId): boolean | undefined {
    const isOurs = (record: BranchRecord): boolean =>
      record.participant === this.name && (branch === undefined || record.branch === branch)
    return this.#services.coordinator.awaited(txid)?.some(isOurs)
  }
}

const CANNOT_ASK = 'it can’t be asked, because it does not read its messages'
