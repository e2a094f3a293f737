import { type Gid, type Logger, type Txid, toError } from '../../base/index.ts'
import type { Coordinator, ParticipantMessage } from '../../coordinator/index.ts'
import type { Decision } from '../../txn/index.ts'
import type { Instance, ParticipantRegistry } from '../participant-registry.ts'
import { CallLane } from './call-lane.ts'
import type { HttpService } from './http-service.ts'

export interface HttpInstanceParts {
  readonly service: HttpService
  readonly coordinator: Pick<Coordinator, 'isLeading' | 'vote' | 'ack' | 'heuristic' | 'transaction'>
  readonly registry: Pick<ParticipantRegistry, 'voted' | 'acknowledged'>
  readonly logger: Logger
  /** Limit of concurrent PREPAREs, and of concurrent decisions. */
  readonly concurrency: number
}

type MessageOf<Kind extends ParticipantMessage['kind']> = Extract<ParticipantMessage, { kind: Kind }>

/** Limit of queued PREPAREs, and of queued decisions. The coordinator resends what does not fit. */
const WAITING_MAX = 10_000

/**
 * An instance of a service with a URL. Each message becomes one HTTP call, and a valid answer goes back to the
 * coordinator, which also does the retries (vote round and decision delivery).
 */
export class HttpInstance implements Instance {
  readonly #parts: HttpInstanceParts
  /** Two queues, so that slow votes don't delay decisions. */
  readonly #prepares: CallLane
  readonly #decisions: CallLane
  #failure: string | undefined
  /** The last decision that the service did not acknowledge. */
  #refused: { readonly txid: Txid; readonly decision: Decision; readonly words: string } | undefined
  #isClosed = false

  constructor(parts: HttpInstanceParts) {
    this.#parts = parts
    this.#prepares = new CallLane(parts.concurrency, WAITING_MAX)
    this.#decisions = new CallLane(parts.concurrency, WAITING_MAX)
  }

  /** The last decision without acknowledgement and the reason, as text; undefined if none is known. */
  get obstacle(): string | undefined {
    if (this.#refused === undefined) return undefined
    const { txid, decision, words } = this.#refused
    // Another instance may have acknowledged it in the meantime.
    const state = this.#parts.coordinator.transaction(txid)?.state
    if (state !== 'committed' && state !== 'aborted') this.#refused = undefined
    return this.#refused && `it does not acknowledge the ${decision} of ${txid}: ${words}`
  }

  send(message: ParticipantMessage): boolean {
    const key = `${message.txid}/${message.branch}`
    if (message.kind === 'prepare') return this.#prepares.offer(key, () => this.#prepare(message))
    // The transaction is decided, so this vote is no longer needed.
    this.#prepares.drop(key)
    return this.#decisions.offer(key, () => this.#decide(message))
  }

  isVote(gid: Gid, proof: string): boolean {
    return this.#parts.service.isVote(gid, proof)
  }

  close(): void {
    this.#isClosed = true
    this.#prepares.clear()
    this.#decisions.clear()
    this.#parts.service.close()
  }

  #prepare({ txid, branch, timeoutMs, trace }: MessageOf<'prepare'>): Promise<void> {
    const { service, coordinator, registry } = this.#parts
    return this.#call(
      () => service.prepare(txid, branch, timeoutMs, trace),
      (vote) => {
        registry.voted(txid, branch, this)
        coordinator.vote(txid, branch, vote, undefined, service.name)
      },
    )
  }

  #decide({ txid, branch, decision, trace }: MessageOf<'decision'>): Promise<void> {
    const { service, coordinator, registry } = this.#parts
    return this.#call(
      () => service.decide(txid, branch, decision, trace),
      (result) => {
        registry.acknowledged(txid, [branch])
        if (this.#refused?.txid === txid) this.#refused = undefined
        if (result.kind === 'done') coordinator.ack(txid, [branch], service.name)
        else coordinator.heuristic(txid, branch, result.found)
      },
      (words) => {
        this.#refused = { txid, decision, words }
      },
    )
  }

  /** @param take may throw for a broken invariant, which must end the process and not count as the service's failure */
  async #call<T>(ask: () => Promise<T>, take: (answer: T) => void, refused?: (words: string) => void): Promise<void> {
    // The new leader sends its own requests.
    if (this.#isClosed || !this.#parts.coordinator.isLeading) return
    let answer: T
    try {
      answer = await ask()
    } catch (thrown) {
      this.#failed(toError(thrown))
      refused?.(toError(thrown).message)
      return
    }
    this.#answered()
    take(answer)
  }

  #answered(): void {
    if (this.#failure === undefined) return
    this.#failure = undefined
    const { service, logger } = this.#parts
    logger.info({ participant: service.name, url: service.url }, `${service.name} answers again`)
  }

  /** Logs each kind of failure only once, because calls are repeated many times a second. */
  #failed(error: Error): void {
    const { service, logger } = this.#parts
    if (this.#isClosed || this.#failure === error.message) return
    this.#failure = error.message
    const message = `${service.name} at ${service.url}: ${error.message}; this is neither a vote nor an acknowledgement, so the coordinator retries`
    logger.warn({ participant: service.name, url: service.url }, message)
  }
}
