import { type ClusterId, type Gid, type Logger, type Txid, toError } from '../../base/index.ts'
import { type BranchIdentity, ResourceUnavailableError } from '../../databases/sql/index.ts'
import { messageForStatus } from '../../protocol/http/index.ts'
import type { Decision } from '../../protocol/index.ts'
import type { Coordinator, ParticipantMessage, RemoteParticipant } from '../commit/index.ts'
import { CallQueue } from './call-queue.ts'
import type { Instance, ParticipantRegistry } from './participant-registry.ts'

export interface ConfiguredInstanceParts {
  readonly remote: RemoteParticipant
  /** The name under which it votes. */
  readonly participant: string
  /** A service's URL, for log lines. */
  readonly url?: string | undefined
  /** The maximum number of concurrent PREPAREs, and of concurrent decisions. */
  readonly concurrency: number
  readonly clusterId: ClusterId
  readonly coordinator: Pick<Coordinator, 'isLeading' | 'vote' | 'ack' | 'heuristic' | 'transaction'>
  readonly registry: Pick<ParticipantRegistry, 'voted' | 'acknowledged'>
  readonly logger: Logger
}

type MessageOf<Kind extends ParticipantMessage['kind']> = Extract<ParticipantMessage, { kind: Kind }>

/** The maximum number of queued PREPAREs, and of queued decisions. The coordinator resends what does not fit. */
const WAITING_MAX = 10_000

/**
 * Adapts a configured database or HTTP service to the registry's `Instance`. Each message becomes one call, whose
 * result is passed to the coordinator. Retries are left to the coordinator's vote round and decision delivery.
 */
export class ConfiguredInstance implements Instance {
  readonly #parts: ConfiguredInstanceParts
  /** Two queues, so that slow votes don't delay decisions. */
  readonly #prepares: CallQueue
  readonly #decisions: CallQueue
  #failure: string | undefined
  /** The last decision that the participant did not acknowledge. */
  #refused: { readonly txid: Txid; readonly decision: Decision; readonly reason: string } | undefined
  #isClosed = false

  constructor(parts: ConfiguredInstanceParts) {
    this.#parts = parts
    this.#prepares = new CallQueue(parts.concurrency, WAITING_MAX)
    this.#decisions = new CallQueue(parts.concurrency, WAITING_MAX)
  }

  /** Describes the last unacknowledged decision and the reason; undefined if none is known. */
  get obstacle(): string | undefined {
    if (this.#refused === undefined) return undefined
    const { txid, decision, reason } = this.#refused
    // Another instance may have acknowledged it in the meantime.
    const state = this.#parts.coordinator.transaction(txid)?.state
    if (state !== 'committed' && state !== 'aborted') this.#refused = undefined
    return this.#refused && `it does not acknowledge the ${decision} of ${txid}: ${reason}`
  }

  send(message: ParticipantMessage): boolean {
    const key = `${message.txid}/${message.branch}`
    if (message.kind === 'prepare') return this.#prepares.offer(key, () => this.#prepare(message))
    // The transaction is decided, so this vote is no longer needed.
    this.#prepares.drop(key)
    return this.#decisions.offer(key, () => this.#decide(message))
  }

  isVote(gid: Gid, proof: string): boolean {
    return this.#parts.remote.isVote?.(gid, proof) === true
  }

  /** Makes no more calls. */
  close(): void {
    this.#isClosed = true
    this.#prepares.clear()
    this.#decisions.clear()
  }

  #prepare(message: MessageOf<'prepare'>): Promise<void> {
    const { remote, participant, coordinator, registry } = this.#parts
    const { txid, branch, timeoutMs, trace, evidence: reported } = message
    return this.#call(
      () => remote.vote(this.#identity(message), timeoutMs, trace, reported),
      ({ vote, evidence }) => {
        registry.voted(txid, branch, this)
        coordinator.vote(txid, branch, vote, evidence, participant)
      },
    )
  }

  #decide(message: MessageOf<'decision'>): Promise<void> {
    const { remote, participant, coordinator, registry } = this.#parts
    const { txid, branch, decision, trace } = message
    return this.#call(
      () => remote.decide(this.#identity(message), decision, trace),
      (answer) => {
        // A commit of an unknown gid proves nothing: the resolver looks for evidence.
        if (answer.kind === 'busy' || (answer.kind === 'unknownGid' && decision === 'commit')) return
        registry.acknowledged(txid, [branch])
        if (this.#refused?.txid === txid) this.#refused = undefined
        if (answer.kind === 'endedOtherwise') coordinator.heuristic(txid, branch, answer.found)
        else coordinator.ack(txid, [branch], participant)
      },
      (reason) => {
        this.#refused = { txid, decision, reason }
      },
    )
  }

  #identity({ txid, branch }: ParticipantMessage): BranchIdentity {
    return { cluster: this.#parts.clusterId, txid, branch }
  }

  /**
   * @param take may throw for a broken invariant, which must end the process and not count as a failure of the
   * participant
   */
  async #call<T>(ask: () => Promise<T>, take: (answer: T) => void, refused?: (reason: string) => void): Promise<void> {
    // The new leader sends its own requests.
    if (this.#isClosed || !this.#parts.coordinator.isLeading) return
    let answer: T
    try {
      answer = await ask()
    } catch (thrown) {
      const error = toError(thrown instanceof ResourceUnavailableError ? (thrown.cause ?? thrown) : thrown)
      this.#failed(error.message)
      refused?.(messageForStatus(error))
      return
    }
    this.#answered()
    take(answer)
  }

  #answered(): void {
    if (this.#failure === undefined) return
    this.#failure = undefined
    const { remote, participant, url, logger } = this.#parts
    logger.info({ participant, url }, `${remote.name} answers again`)
  }

  /** Logs each kind of failure only once, because calls are repeated many times a second. */
  #failed(reason: string): void {
    const { remote, participant, url, logger } = this.#parts
    if (this.#isClosed || this.#failure === reason) return
    this.#failure = reason
    const where = url === undefined ? remote.name : `${participant} at ${url}`
    const message = `${where}: ${reason}; this is neither a vote nor an acknowledgement, so the coordinator retries`
    logger.warn({ participant, url }, message)
  }
}
