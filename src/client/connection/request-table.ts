import { ChurnMap, type Clock, hit, type Timer } from '../../base/index.ts'
import { type ClaimReply, type Refusal, type RefusalCode, type Reply, refusal } from '../../protocol/index.ts'
import type { ClientMessage, Connection, ServerMessage } from '../../protocol/wire/index.ts'
import { backoffMs } from '../defaults.ts'

/** Messages to which the coordinators reply. */
export type RequestMessage = Extract<ClientMessage, { kind: 'commit' | 'abort' | 'inquire' }>

type ClaimMessage = Extract<ClientMessage, { kind: 'claim' }>

type AdminMessage = Extract<ClientMessage, { kind: 'admin' }>

type AdminResult = Extract<ServerMessage, { kind: 'adminResult' }>

type Answer = Reply | ClaimReply | AdminResult

type Refused = Extract<ServerMessage, { kind: 'refused' }>

export interface RequestTableParts {
  readonly clock: Clock
  readonly random: () => number
  /** Describes, for an error message, why no leader is connected. */
  readonly describe: () => string
  /** Called when a coordinator refuses because it does not lead. It may name the leader. */
  readonly onNotLeader: (refused: Refused, from: Connection) => void
}

/** Retryable refusals that end the request at once: a full disk stays full for longer than databases should hold locks. */
const NOT_RETRIED_HERE: ReadonlySet<string> = new Set<RefusalCode>(['DISK_FULL'])

/** Crash points of a request's first attempt. The others have none, because they change no branch. */
const POINTS = {
  commit: { before: 'client.commit.before-send', after: 'client.commit.sent' },
  abort: { before: 'client.abort.before-send', after: 'client.abort.sent' },
  inquire: undefined,
  claim: undefined,
  admin: undefined,
} as const

/** A request without an answer yet. */
interface Request {
  readonly deadline: Timer
  /** The time until which a coordinator may collect the votes of a commit. */
  readonly votesDueMs: number
  readonly resolve: (reply: Answer) => void
  message: RequestMessage | ClaimMessage | AdminMessage
  /** The connection of the last attempt; undefined while the request waits for a leader. */
  sentOn: Connection | undefined
  /** The connections of earlier attempts without an answer. They may still take effect, even if the last attempt is refused. */
  unanswered: readonly Connection[]
  /** Whether a coordinator answered that an attempt may still take effect. */
  isPending: boolean
  lastRefusal: Refused | undefined
  attempts: number
}

/**
 * The requests that wait for an answer. They share one connection, and each has a number.
 *
 * 1. When the leader changes, each request goes to the new leader at once, with the same txid.
 * 2. A request ends with an outcome, with a refusal that covers all its attempts, or with OUTCOME_PENDING.
 */
export class RequestTable {
  readonly #parts: RequestTableParts
  readonly #requests = new ChurnMap<number, Request>()
  #connection: Connection | undefined

  constructor(parts: RequestTableParts) {
    this.#parts = parts
  }

  /** The number of waiting requests. */
  get size(): number {
    return this.#requests.size
  }

  /** Sends `message` to the leader, and again to each new one, until an answer comes or `timeoutMs` is over. Never rejects. */
  submit(message: RequestMessage, timeoutMs: number): Promise<Reply>
  submit(message: ClaimMessage, timeoutMs: number): Promise<ClaimReply>
  submit(message: AdminMessage, timeoutMs: number): Promise<AdminResult | Refusal>
  submit(message: Request['message'], timeoutMs: number): Promise<Answer> {
    return new Promise((resolve) => {
      const { clock } = this.#parts
      const request: Request = {
        deadline: clock.after(timeoutMs, () => this.#expire(request)),
        votesDueMs: clock.monotonicMs() + (message.kind === 'commit' ? message.timeoutMs : timeoutMs),
        resolve,
        message,
        sentOn: undefined,
        unanswered: [],
        isPending: false,
        lastRefusal: undefined,
        attempts: 0,
      }
      this.#requests.set(message.requestId, request)
      this.#send(request)
    })
  }

  /** Switches to the connection of a new leader; undefined when none is known. */
  switchTo(connection: Connection | undefined): void {
    this.#connection = connection
    for (const request of this.#requests.values()) {
      if (request.sentOn !== undefined) {
        // The answer to the earlier attempt may still come over the old connection, and it counts.
        request.unanswered = [...request.unanswered, request.sentOn]
        request.sentOn = undefined
      }
      this.#send(request)
    }
  }

  onReply(message: ServerMessage, from: Connection): void {
    const request = 'requestId' in message ? this.#requests.get(message.requestId) : undefined
    if (request === undefined) return
    if (message.kind === 'claimed') this.#claimed(request, message.logId)
    else if (message.kind === 'adminResult') this.#finish(request, message)
    else if (message.kind === 'refused') this.#refused(request, message, from)
    else if (message.kind === 'outcome') {
      const { outcome, uncommitted } = message
      this.#finish(request, { kind: 'outcome', outcome, ...(uncommitted && { uncommitted }) })
    }
  }

  #claimed(request: Request, logId: string | undefined): void {
    // This answer is that of one attempt.
    const openCount = request.unanswered.length + (request.sentOn === undefined ? 0 : 1)
    this.#finish(request, { kind: 'claimed', logId, hasUnanswered: request.isPending || openCount > 1 })
  }

  #expire(request: Request): void {
    const { lastRefusal } = request
    const none = refusal('NOT_LEADER', undefined, `no leading coordinator answered in time (${this.#parts.describe()})`)
    this.#finish(request, lastRefusal === undefined ? none : refusalOf(lastRefusal))
  }

  /** Ends every request. Those that were sent end with OUTCOME_PENDING. */
  close(): void {
    this.refuseAll(refusal('SHUTTING_DOWN', undefined, 'this client was closed before an answer came'))
  }

  /** Ends every request with `reply`, or with OUTCOME_PENDING if it was sent. */
  refuseAll(reply: Refusal): void {
    for (const request of this.#requests.values()) this.#finish(request, reply)
  }

  #send(request: Request): void {
    const connection = this.#connection
    if (connection === undefined) return
    // The coordinator counts its time for the votes from the arrival of this message.
    if (request.attempts > 0) request.message = this.#withRemainingTime(request)
    request.attempts += 1
    const { message } = request
    const points = request.attempts === 1 ? POINTS[message.kind] : undefined
    const txid = message.kind === 'claim' || message.kind === 'admin' ? undefined : message.txid
    if (points !== undefined) hit(points.before, txid)
    if (connection.send(message)) request.sentOn = connection
    else this.#sendLater(request)
    if (points !== undefined) hit(points.after, txid)
  }

  #withRemainingTime({ message, votesDueMs }: Request): Request['message'] {
    if (message.kind !== 'commit') return message
    return { ...message, timeoutMs: Math.max(1, Math.ceil(votesDueMs - this.#parts.clock.monotonicMs())) }
  }

  #sendLater(request: Request): void {
    const { clock, random } = this.#parts
    clock.after(backoffMs(request.attempts, random()), () => this.#sendIfIdle(request))
  }

  #sendIfIdle(request: Request): void {
    if (this.#requests.has(request.message.requestId) && request.sentOn === undefined) this.#send(request)
  }

  #refused(request: Request, refused: Refused, from: Connection): void {
    request.lastRefusal = refused
    if (refused.code === 'OUTCOME_PENDING') request.isPending = true
    // Answers come in the order of the attempts, so an earlier one over the same connection is answered first.
    const earlier = request.unanswered.indexOf(from)
    if (earlier >= 0) {
      request.unanswered = request.unanswered.toSpliced(earlier, 1)
      return
    }
    request.sentOn = undefined
    if (!refused.retryable || NOT_RETRIED_HERE.has(refused.code)) {
      this.#finish(request, refusalOf(refused))
      return
    }
    // This may switch to the new leader's connection, and that sends all requests that wait for a leader.
    if (refused.code === 'NOT_LEADER') this.#parts.onNotLeader(refused, from)
    if (request.sentOn === undefined) this.#sendLater(request)
  }

  #finish(request: Request, reply: Answer): void {
    this.#requests.delete(request.message.requestId)
    this.#parts.clock.cancel(request.deadline)
    const mayTakeEffect = request.isPending || request.sentOn !== undefined || request.unanswered.length > 0
    if (reply.kind !== 'refused' || !mayTakeEffect) {
      request.resolve(reply)
      return
    }
    const message = `an attempt got no answer, so it may still take effect; the last answer was: ${reply.message}`
    request.resolve(refusal('OUTCOME_PENDING', undefined, message))
  }
}

/** A newer coordinator may send a code that this release does not know. It is kept, and `retryable` says how to treat it. */
function refusalOf({ code, message, retryable, leader }: Refused): Refusal {
  return { kind: 'refused', code: code as RefusalCode, message, retryable, leader: leader?.nodeId }
}
