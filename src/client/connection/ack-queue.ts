import { type BranchId, type Clock, type SeamPoints, type Txid, withPoints } from '../../base/index.ts'
import type { ClientMessage, Connection } from '../../protocol/wire/index.ts'

type Ack = Extract<ClientMessage, { kind: 'ack' }>

/** How long, at least, to keep a sent ACK for the next leader. */
const KEEP_MS = 10_000
/** Maximum ACKs in one generation. Older ones were surely replicated, or the resolver finds their branches. */
const GENERATION_MAX = 200_000
/** Maximum ACKs that wait for a leader. */
const UNSENT_MAX = 1_000_000

const ACK_POINTS: SeamPoints<Connection> = {
  send: (message) => ({
    txid: (message as Ack).txid,
    before: 'client.ack.before-send',
    after: 'client.ack.sent',
    isDone: (isQueued) => isQueued,
  }),
}

/**
 * Sends ACKs, which have no answer. A leader that dies may lose ACKs that it had not replicated yet, so the queue sends those of the last
 * seconds again to the next leader. Repeats are harmless. It keeps sent ACKs in two generations, which needs no time for each.
 */
export class AckQueue {
  readonly #clock: Clock
  #connection: Connection | undefined
  #recent: Ack[] = []
  #older: Ack[] = []
  #unsent: Ack[] = []
  #rotatedMs: number

  constructor(clock: Clock) {
    this.#clock = clock
    this.#rotatedMs = clock.monotonicMs()
  }

  /** True when ACKs wait for a connection. */
  get isWaiting(): boolean {
    return this.#unsent.length > 0
  }

  /** Sends an ACK at once, unless earlier ones wait or the connection does not accept it. */
  add(txid: Txid, branches: readonly BranchId[]): void {
    if (this.#unsent.length < UNSENT_MAX) this.#unsent.push({ kind: 'ack', txid, branches })
    if (this.#unsent.length === 1) this.flush()
  }

  /** Switches to the connection of a new leader, and sends it the ACKs that the previous leader may have lost. */
  switchTo(connection: Connection | undefined): void {
    this.#connection = connection && withPoints(connection, ACK_POINTS)
    if (connection === undefined) return
    this.#rotateIfDue()
    const again = [...this.#older, ...this.#recent]
    this.#older = []
    this.#recent = []
    this.#unsent = again.concat(this.#unsent)
    this.flush()
  }

  /** Sends the waiting ACKs until the connection accepts no more. */
  flush(): void {
    const waiting = this.#unsent
    this.#unsent = []
    for (const [index, ack] of waiting.entries()) {
      if (this.#connection?.send(ack) !== true) {
        this.#unsent = waiting.slice(index)
        return
      }
      this.#rotateIfDue()
      this.#recent.push(ack)
    }
  }

  #rotateIfDue(): void {
    const nowMs = this.#clock.monotonicMs()
    const ageMs = nowMs - this.#rotatedMs
    if (ageMs < KEEP_MS && this.#recent.length < GENERATION_MAX) return
    this.#older = ageMs < 2 * KEEP_MS ? this.#recent : []
    this.#recent = []
    this.#rotatedMs = nowMs
  }
}
