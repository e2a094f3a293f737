import { makeGid } from '../../base/index.ts'
import type { BranchRecord, ClaimReply, DeadlockVictim, Refusal } from '../../protocol/index.ts'
import { databaseOf, executionOf, refusal } from '../../protocol/index.ts'
import { type Connection, type Message, UNCONFIGURED_MAX } from '../../protocol/wire/index.ts'
import type { Authorizer, Caller, Denial } from '../access/index.ts'
import { type ClientLimits, ClientQuota } from '../access/index.ts'
import type { AdminHandler } from '../admin/index.ts'
import type { Coordinator, ParticipantClient } from '../commit/index.ts'
import type { DeadlockDetector, WaitSource } from '../deadlock/index.ts'
import { whenDatabasesEnded } from '../participants/index.ts'
import { type LeaderHintOf, ServerSession } from './server-session.ts'

/** The CLI sends one admin request at a time. Thousands in one packet would delay the heartbeats on this thread. */
const ADMIN_REQUESTS_MAX = 32
/** For the same reason, a connection is closed after this number of denied messages. */
const DENIALS_MAX = 1_000

export interface SessionServices {
  readonly coordinator: Coordinator
  readonly handler: AdminHandler
  readonly access: Authorizer
  readonly deadlocks: Pick<DeadlockDetector, 'waiting' | 'leave'>
  /** Verifies the proof of a service's vote that an application sends. */
  readonly participants: Pick<ParticipantClient, 'hasVoted'>
  readonly limits: ClientLimits | undefined
  /** The names of the configured databases. */
  readonly databases: readonly string[]
  readonly hint: LeaderHintOf
  readonly onEnd: (session: ClientSession, reason: Error) => void
}

/**
 * One connection of an application or the command line: passes its messages to the coordinator and returns the answers.
 */
export class ClientSession extends ServerSession implements WaitSource {
  #caller: Caller
  #adminRequestsOpen = 0
  #denials = 0
  readonly #services: SessionServices
  readonly #quota: ClientQuota
  /** Unconfigured databases that this client was warned about. */
  readonly #unconfigured = new Set<string>()

  constructor(connection: Connection, services: SessionServices) {
    super(connection, services.hint)
    this.#services = services
    this.#quota = new ClientQuota(services.limits)
    this.#caller = services.access.callerAt(connection)
    connection.onMessage = (message) => this.#receive(message)
    connection.onClose = (reason) => {
      services.deadlocks.leave(this)
      services.coordinator.running.leave(this)
      services.onEnd(this, reason)
    }
  }

  get caller(): Caller {
    return this.#caller
  }

  /** Applies changed access rules to this connection. */
  identifyAgain(): void {
    this.#caller = this.#services.access.callerAt(this.connection)
  }

  /** Asks the application to abort one of its transactions. @returns false if the message was not sent */
  abortVictim(verdict: DeadlockVictim): boolean {
    return this.connection.send({ kind: 'deadlock', ...verdict })
  }

  #receive(message: Message): void {
    const { coordinator, access } = this.#services
    const denial = message.kind === 'admin' ? undefined : access.denialOf(this.#caller, message.kind)
    if (denial !== undefined) return this.#deny(message, denial)
    switch (message.kind) {
      case 'claim':
        return coordinator.claim(message, (reply) => this.#claimed(message, reply))
      case 'commit':
        return this.#commit(message)
      case 'abort':
        return coordinator.abort(message, (reply) => this.reply(message, reply))
      case 'inquire':
        if (message.settle) coordinator.running.ended(this, message.txid)
        return coordinator.inquireProgress(message, (reply) => this.reply(message, reply))
      case 'ack':
        return this.#ack(message)
      case 'vote':
        // Ignored: an application sends its votes in the commit request, and participants have their own sessions.
        return
      case 'running':
        return coordinator.running.tell(this, message.txids)
      case 'waiting':
        return this.#services.deadlocks.waiting(this, message.transactions)
      case 'admin':
        return void this.#ask(message)
      default:
        // The connection accepts only messages of clients, but not every one of them is for a coordinator.
        return this.close(`a coordinator does not accept ${message.kind} messages from clients`)
    }
  }

  #deny(message: Message, { code, message: reason }: Denial): void {
    if (message.kind === 'commit' || message.kind === 'abort' || message.kind === 'inquire')
      this.reply(message, this.#refusal(code, reason))
    else if (message.kind === 'claim') this.#claimed(message, this.#refusal(code, reason))
    if (++this.#denials >= DENIALS_MAX) this.close('too many of its messages were denied')
  }

  #refusal(code: Refusal['code'], reason: string): Refusal {
    this.#services.coordinator.noteRefusal(code)
    return refusal(code, undefined, reason)
  }

  #claimed({ requestId }: Extract<Message, { kind: 'claim' }>, reply: ClaimReply): void {
    if (reply.kind === 'claimed') this.answer({ kind: 'claimed', requestId, logId: reply.logId })
    else this.answer({ ...reply, requestId, leader: this.#services.hint(reply.leader) })
  }

  /** Accepts acknowledgements only for the application's own branches: services send theirs themselves. */
  #ack({ txid, branches }: Extract<Message, { kind: 'ack' }>): void {
    const { coordinator } = this.#services
    const isOwn = ({ kind, branch }: BranchRecord): boolean => kind === 'local' && branches.includes(branch)
    const own = coordinator.awaited(txid)?.filter(isOwn) ?? []
    if (own.length > 0)
      coordinator.ack(
        txid,
        own.map(({ branch }) => branch),
      )
  }

  #commit(given: Extract<Message, { kind: 'commit' }>): void {
    const message = { ...given, branches: given.branches.map((record) => this.#withVerifiedVote(given, record)) }
    const limit = this.#quota.acquire(message)
    if (limit !== undefined) {
      const reason = `this application has reached its limit of ${limit} at this coordinator, so the request was refused and nothing was changed; repeat it in a moment`
      return this.reply(message, this.#refusal('CLIENT_OVER_QUOTA', reason))
    }
    this.#warnUnconfigured(message.branches)
    this.#services.coordinator.commit(message, (reply) => {
      this.#quota.release(message)
      whenDatabasesEnded(this.#services.coordinator, message, reply, (answer) => this.reply(message, answer))
    })
  }

  #warnUnconfigured(branches: readonly BranchRecord[]): void {
    const { databases } = this.#services
    const before = this.#unconfigured.size
    for (const record of branches) {
      const name = databaseOf(record)
      if (name !== undefined && !databases.includes(name) && this.#unconfigured.size < UNCONFIGURED_MAX)
        this.#unconfigured.add(name)
    }
    if (this.#unconfigured.size === before) return
    const configured = databases.slice(0, UNCONFIGURED_MAX)
    this.connection.send({ kind: 'unconfigured', databases: [...this.#unconfigured], configured })
  }

  /**
   * P4: an application votes only for its own branches. For a service's branch it can send the service's proof of its
   * vote; without a valid proof the coordinator asks the service.
   */
  #withVerifiedVote({ clusterId, txid }: Extract<Message, { kind: 'commit' }>, record: BranchRecord): BranchRecord {
    const { branch, kind, participant, vote, evidence } = record
    if (kind === 'local') return record
    // Only the evidence from the service says whether an execution has written a witness row.
    if (executionOf(record) !== undefined) return { ...record, vote: undefined }
    const isVote =
      vote === 'commit' &&
      evidence !== undefined &&
      this.#services.participants.hasVoted(participant, makeGid(clusterId, txid, branch), evidence)
    return { ...record, vote: isVote ? vote : undefined, evidence: undefined }
  }

  async #ask({ method, json, requestId }: Extract<Message, { kind: 'admin' }>): Promise<void> {
    if (this.#adminRequestsOpen === ADMIN_REQUESTS_MAX) return this.close('too many admin requests are in progress')
    this.#adminRequestsOpen += 1
    const answer = await this.#services.handler.ask(method, json, this.#caller)
    this.#adminRequestsOpen -= 1
    if (answer.kind === 'result') this.answer({ kind: 'adminResult', requestId, json: answer.json })
    else this.answer({ ...answer, requestId, leader: this.#services.hint(answer.leader) })
  }
}
