import { randomFillSync } from 'node:crypto'
import { type Clock, makeTxid, sleep, systemClock, type Txid, waitAtMost } from '../../../base/index.ts'
import type { KvAnswer, KvOutcome, KvStatement } from '../wire/index.ts'
import { type KvChannel, KvConnectionLostError } from './channel.ts'
import { branchLost, KvError, outcomeUnknown, unavailable } from './errors.ts'
import { checkedStatement } from './statements.ts'

const SETTLE_MS = 5_000
/** The pause between two attempts. */
const RETRY_PAUSE_MS = 100

/** @internal */
export interface KeyValueStoreParts {
  readonly name: string
  /** For error messages. */
  readonly address: string
  readonly channel: KvChannel
  /** Timeout of calls outside of transactions. */
  readonly timeoutMs: number
  /** How long to ask for the outcome after a lost answer, at least. Default 5,000. */
  readonly settleMs?: number
  readonly clock?: Clock
  /** For txids. Default: `crypto.randomFillSync`. */
  readonly randomFill?: (bytes: Uint8Array) => void
}

/** Calls outside of transactions: each statement is a transaction of its own. */
export class Autocommit {
  readonly #parts: KeyValueStoreParts
  readonly #clock: Clock

  constructor(parts: KeyValueStoreParts) {
    this.#parts = parts
    this.#clock = parts.clock ?? systemClock
  }

  /** How long to ask for the outcome after a lost answer, at least. */
  get settleMs(): number {
    return this.#parts.settleMs ?? SETTLE_MS
  }

  async read(statement: KvStatement): Promise<KvAnswer> {
    const { name, timeoutMs, channel } = this.#parts
    const request = { kind: 'alone', txid: this.newTxid(), statement: checkedStatement(statement) } as const
    const dueMs = this.#clock.monotonicMs() + timeoutMs
    for (let leftMs = timeoutMs; leftMs > 0; leftMs = dueMs - this.#clock.monotonicMs()) {
      const connection = await channel.connection(leftMs)
      try {
        const answer = await this.until(dueMs, connection.call(request))
        if (answer === undefined) throw this.late(timeoutMs)
        if (answer.kind === 'refused') throw new KvError(name, answer)
        return answer
      } catch (thrown) {
        // Repeating a read is safe.
        if (!(thrown instanceof KvConnectionLostError)) throw thrown
      }
    }
    throw this.late(timeoutMs)
  }

  /** @param done the result if the answer is lost but the write turns out to be committed */
  async write(statement: KvStatement, done: KvAnswer): Promise<KvAnswer> {
    const { name, timeoutMs, channel } = this.#parts
    const txid = this.newTxid()
    const request = { kind: 'alone', txid, statement: checkedStatement(statement) } as const
    const dueMs = this.#clock.monotonicMs() + timeoutMs
    const connection = await channel.connection(timeoutMs)
    let cause: unknown
    try {
      const answer = await this.until(dueMs, connection.call(request))
      if (answer?.kind === 'refused') throw new KvError(name, answer, { txid })
      if (answer !== undefined) return answer
      cause = this.late(timeoutMs)
    } catch (thrown) {
      if (!(thrown instanceof KvConnectionLostError)) throw thrown
      cause = thrown
    }
    const outcome = await this.settle(txid, Math.max(this.settleMs, dueMs - this.#clock.monotonicMs()))
    if (outcome === 'committed') return done
    throw outcome === 'aborted' ? branchLost(name, txid, cause) : outcomeUnknown(name, txid, cause)
  }

  /** See `KeyValueStore.settle`. */
  async settle(txid: Txid, timeoutMs: number): Promise<KvOutcome> {
    const dueMs = this.#clock.monotonicMs() + timeoutMs
    for (let leftMs = timeoutMs; leftMs > 0; leftMs = dueMs - this.#clock.monotonicMs()) {
      const asked = this.#parts.channel
        .connection(leftMs)
        .then((connection) => connection.call({ kind: 'settle', txid }))
      const answer = await this.until(dueMs, asked).catch((error: { readonly code?: string }) => error)
      // The application closed the store, so stop asking.
      if (answer !== undefined && 'code' in answer && answer.code === 'KV_CLOSED') break
      if (answer !== undefined && 'kind' in answer && answer.kind === 'outcome' && answer.outcome !== 'unknown')
        return answer.outcome
      await sleep(this.#clock, RETRY_PAUSE_MS)
    }
    return 'unknown'
  }

  /** The result of `work`; undefined if there is none at `dueMs` (monotonic). */
  until<T>(dueMs: number, work: Promise<T>): Promise<T | undefined> {
    return waitAtMost(this.#clock, Math.max(1, dueMs - this.#clock.monotonicMs()), work)
  }

  late(timeoutMs: number): KvError {
    const { name, address } = this.#parts
    return unavailable(name, address, `it did not answer within ${timeoutMs} ms`)
  }

  newTxid(): Txid {
    const { randomFill = randomFillSync } = this.#parts
    const random = new Uint8Array(10)
    randomFill(random)
    return makeTxid(this.#clock.wallMs(), random)
  }
}
