import { type Clock, sleep } from '../../base/index.ts'
import type { EtcdClient } from './client/client.ts'
import { GrpcError } from './client/grpc-error.ts'
import type { Compare, EtcdTransaction, KeyValue, Operation, TransactionResult } from './client/messages.ts'
import type { Keys } from './keys.ts'
import type { Candidate } from './values.ts'

/** The delay before a write without a response is retried. */
const RETRY_MS = 20

/** The leadership ended, so a write was not retried. It may have been applied. */
export class LeadershipOverError extends Error {}

interface FencedLeadershipParts {
  readonly client: EtcdClient
  readonly keys: Keys
  readonly clock: Clock
  /** The revision at which this coordinator created the leader's key. It is the term, because it only increases. */
  readonly term: number
  /** The value of that key. */
  readonly candidate: Candidate
}

/**
 * One leadership: from the creation of the leader's key by this coordinator until it ends.
 *
 * Every write of a leader goes through this class, which adds the fence: etcd applies the write only while the leader's
 * key is the one that this coordinator created. So a coordinator whose lease expired unnoticed can change nothing.
 *
 * A restored etcd may contain that key again, without this leader's later writes. So the fence also requires those.
 */
export class FencedLeadership {
  readonly term: number
  /** Unlike the term, it does not repeat after a restore of etcd. */
  readonly id: number
  readonly #parts: FencedLeadershipParts
  readonly #keyValue: string
  /** Appends and snapshots are two sequences of writes. This holds the last confirmed put of each. */
  readonly #lastPuts = new Map<'append' | 'snapshot', Compare>()
  readonly #end = Promise.withResolvers<string>()
  /** Resolves with the reason when the leadership ends. */
  readonly ended = this.#end.promise
  #isOver = false

  constructor(parts: FencedLeadershipParts) {
    this.#parts = parts
    this.term = parts.term
    this.id = parts.candidate.leadership
    this.#keyValue = JSON.stringify(parts.candidate)
  }

  get isOver(): boolean {
    return this.#isOver
  }

  end(why: string): void {
    this.#isOver = true
    this.#end.resolve(why)
  }

  /**
   * Ends the leadership if a read did not find its key. The answer to a read from before the election may arrive after
   * that of the election, and proves nothing.
   *
   * @param key the leader's key at `revision`
   */
  noteKey(key: KeyValue | undefined, revision: number): void {
    if (revision >= this.term && !this.#isOwn(key)) this.end('its key in etcd is gone')
  }

  /**
   * Rewrites a key that only the leader writes, and executes `before` in the same transaction. The key's revision is
   * compared, so a write whose response was lost can be retried, and one that arrives late is refused.
   *
   * @param value differs from all earlier values of the key
   * @returns the key's new revision
   * @throws as `write`; the leadership ends if another program has written the key
   */
  async replace(key: string, revision: number, value: string, before: readonly Operation[] = []): Promise<number> {
    const result = await this.#transact({
      compare: [{ key, target: 'modRevision', equals: revision }],
      success: [...before, { kind: 'put', key, value }],
      failure: [{ kind: 'range', key }],
    })
    if (result.succeeded) return this.#notePut(key, result.revision)
    const found = result.results[0]?.keyValues[0]
    // An earlier attempt succeeded.
    if (found?.value.toString() === value) return this.#notePut(key, found.modRevision)
    this.end(`${key} in etcd is not what this leader wrote`)
    throw new LeadershipOverError(`another program wrote ${key}`)
  }

  /**
   * Executes idempotent operations.
   *
   * @throws LeadershipOverError, and GrpcError when etcd refuses them
   */
  async write(operations: readonly Operation[]): Promise<void> {
    const { succeeded, revision } = await this.#transact({ success: operations })
    if (!succeeded) {
      this.end('etcd lost one of its writes')
      throw new LeadershipOverError('etcd lost a write of this leader')
    }
    for (const { kind, key } of operations) if (kind === 'put') this.#notePut(key, revision)
  }

  /**
   * Executes a transaction behind the fence, and retries it until etcd responds. So the transaction must either be
   * idempotent or compare what it changes.
   *
   * @returns the result without that of the fence
   * @throws LeadershipOverError, and GrpcError when etcd refuses the transaction
   */
  async #transact({ compare = [], success, failure = [] }: EtcdTransaction): Promise<TransactionResult> {
    const { client, keys, clock } = this.#parts
    while (!this.#isOver) {
      try {
        const result = await client.transact({
          compare: [
            { key: keys.leader, target: 'value', equals: this.#keyValue },
            ...this.#lastPuts.values(),
            ...compare,
          ],
          success,
          failure: [{ kind: 'range', key: keys.leader }, ...failure],
        })
        if (this.#isOver) break
        if (result.succeeded) return result
        const [leader, ...results] = result.results
        if (this.#isOwn(leader?.keyValues[0])) return { ...result, results }
        this.end('its key in etcd is gone')
      } catch (error) {
        if (!(error instanceof GrpcError) || !error.isTransient) throw error
        await sleep(clock, RETRY_MS)
      }
    }
    throw new LeadershipOverError('this coordinator no longer leads')
  }

  #isOwn(key: KeyValue | undefined): boolean {
    return key?.value.toString() === this.#keyValue
  }

  #notePut(key: string, revision: number): number {
    const sequence = key === this.#parts.keys.head ? 'append' : 'snapshot'
    this.#lastPuts.set(sequence, { key, target: 'modRevision', atLeast: revision })
    return revision
  }
}
