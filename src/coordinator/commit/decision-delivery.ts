import {
  type BranchId,
  ChurnMap,
  type Clock,
  type Prng,
  resendDelayMs,
  type Timer,
  type Txid,
} from '../../base/index.ts'
import type { BranchRecord, Decision, Outcome } from '../../protocol/index.ts'
import { unpack } from './executions.ts'
import type { CoordinatorObserver } from './observer.ts'
import type { CoordinatorOptions } from './options.ts'
import type { ParticipantClient } from './participant-client.ts'

/** A decided transaction with branches that have not acknowledged the decision. */
export interface UndeliveredDecision {
  readonly txid: Txid
  readonly decision: Decision
  /** The monotonic time at which this leader learned the decision. */
  readonly sinceMs: number
  /** The branches that have not acknowledged. */
  readonly branches: readonly BranchRecord[]
}

export type OverdueBranch = readonly [UndeliveredDecision, BranchRecord]

export interface DecisionDeliveryParts {
  readonly clock: Clock
  readonly participants: ParticipantClient
  readonly prng: Prng
  readonly options: CoordinatorOptions
  /** Records that all branches of these transactions have acknowledged. */
  readonly complete: (txids: readonly Txid[]) => void
  readonly ended?: CoordinatorObserver['ended']
}

/** A caller that waits until the selected branches have acknowledged. */
interface Waiter {
  readonly which: (record: BranchRecord) => boolean
  readonly wake: () => void
}

/**
 * The leader's only record of the branches that have not carried out their decision. Every ACK counts here, whether an
 * application, a participant or the resolver ended the branch.
 *
 * It sends GLOBAL-COMMIT and GLOBAL-ABORT to participants in other processes, with back-off, until each acknowledges. A
 * local branch is finished by its application, or settled by the resolver if the application is dead.
 */
export class DecisionDelivery {
  readonly #parts: DecisionDeliveryParts
  /** Undelivered decisions, the oldest first. */
  readonly #undelivered = new ChurnMap<Txid, Delivery>()
  /** Finished transactions share a `completed` record, because no caller waits for it. */
  readonly #finished: Txid[] = []
  #finishedTimer: Timer | undefined

  constructor(parts: DecisionDeliveryParts) {
    this.#parts = parts
  }

  /** The number of transactions with a branch that has not acknowledged. */
  get size(): number {
    return this.#undelivered.size
  }

  /** Sends the decision to these branches (at least one) until each acknowledges. */
  start(txid: Txid, outcome: Outcome, branches: readonly BranchRecord[]): void {
    this.add(txid, outcome, branches)
    this.begin(txid)
  }

  /** Registers the branches that must receive the decision. `begin` then sends it. */
  add(txid: Txid, outcome: Outcome, branches: readonly BranchRecord[], decidingMs?: number): void {
    const decision = outcome.kind === 'committed' ? 'commit' : 'abort'
    this.#undelivered.set(txid, new Delivery(this.#parts, txid, decision, unpack(branches), decidingMs))
  }

  begin(txid: Txid): void {
    this.#undelivered.get(txid)?.start()
  }

  /** Counts ACKs. Ignores repeats, unknown branches, and branches that do not belong to `from`. */
  ack(txid: Txid, branches: readonly BranchId[], from?: string): void {
    const delivery = this.#undelivered.get(txid)
    if (delivery === undefined) return
    delivery.acknowledge(branches, from)
    if (delivery.branches.length > 0) return
    this.#undelivered.delete(txid)
    const { clock, options } = this.#parts
    if (this.#finished.push(txid) >= options.completedBatchMax) this.#complete()
    else this.#finishedTimer ??= clock.after(options.completedDelayMs, () => this.#complete())
  }

  /**
   * Calls `done` once, when the branches that `which` selects have acknowledged, or after `limitMs`. If this node stops
   * leading, the caller waits for the whole time, in which the next leader can end the branches.
   */
  whenAcknowledged(txid: Txid, which: Waiter['which'], limitMs: number, done: () => void): void {
    const delivery = this.#undelivered.get(txid)
    if (delivery?.branches.some(which) === true) delivery.wait(which, limitMs, done)
    else done()
  }

  /** Sends the decision at once to a participant that asks or votes late. */
  resend(txid: Txid, branch: BranchId): void {
    this.#undelivered.get(txid)?.send(branch)
  }

  /** Ends the delivery, because the ledger has completed the transaction. */
  forget(txid: Txid): void {
    this.#undelivered.get(txid)?.stop()
    this.#undelivered.delete(txid)
  }

  /** Stops sending when this node no longer leads. The next leader resumes the delivery. */
  clear(): void {
    for (const delivery of this.#undelivered.values()) delivery.stop()
    this.#undelivered.clear()
    this.#takeFinished()
  }

  /** The undelivered decisions, the oldest first. */
  list(): Iterable<UndeliveredDecision> {
    return this.#undelivered.values()
  }

  /**
   * The unacknowledged branches of the oldest `limit` decisions that this leader knew at the monotonic time `knownMs`.
   */
  *overdue(knownMs: number, limit = Number.POSITIVE_INFINITY): Iterable<OverdueBranch> {
    let scanned = 0
    for (const delivery of this.#undelivered.values()) {
      if (delivery.sinceMs > knownMs || scanned++ >= limit) return
      for (const record of delivery.branches) yield [delivery, record]
    }
  }

  get(txid: Txid): UndeliveredDecision | undefined {
    return this.#undelivered.get(txid)
  }

  #complete(): void {
    this.#parts.complete(this.#takeFinished())
  }

  #takeFinished(): readonly Txid[] {
    if (this.#finishedTimer !== undefined) this.#parts.clock.cancel(this.#finishedTimer)
    this.#finishedTimer = undefined
    return this.#finished.splice(0)
  }
}

class Delivery implements UndeliveredDecision {
  readonly txid: Txid
  readonly decision: Decision
  readonly sinceMs: number
  branches: readonly BranchRecord[]
  readonly #parts: DecisionDeliveryParts
  /** From the request to the decision. */
  readonly #decidingMs: number | undefined
  #attempts = 0
  #resend: Timer | undefined
  #waiters: Set<Waiter> | undefined

  constructor(
    parts: DecisionDeliveryParts,
    txid: Txid,
    decision: Decision,
    branches: readonly BranchRecord[],
    decidingMs?: number,
  ) {
    this.#decidingMs = decidingMs
    this.#parts = parts
    this.txid = txid
    this.decision = decision
    this.branches = branches
    this.sinceMs = parts.clock.monotonicMs()
  }

  start(): void {
    if (!this.branches.some(isRemote)) return
    const { clock, prng, options } = this.#parts
    this.stop()
    this.#resend = clock.after(resendDelayMs(this.#attempts++, prng, options), () => this.start())
    for (const record of this.branches) this.#sendTo(record)
  }

  send(branch: BranchId): void {
    for (const record of this.branches) if (record.branch === branch) this.#sendTo(record)
  }

  acknowledge(branches: readonly BranchId[], from: string | undefined): void {
    const isAcknowledged = ({ branch, participant }: BranchRecord): boolean =>
      branches.includes(branch) && (from === undefined || participant === from)
    const { ended, clock } = this.#parts
    if (ended !== undefined) {
      const inDoubtMs = clock.monotonicMs() - this.sinceMs + (this.#decidingMs ?? 0)
      for (const record of this.branches) if (isAcknowledged(record)) ended(record.participant, inDoubtMs)
    }
    this.branches = this.branches.filter((record) => !isAcknowledged(record))
    if (!this.branches.some(isRemote)) this.stop()
    if (this.#waiters === undefined) return
    for (const { which, wake } of this.#waiters) if (!this.branches.some(which)) wake()
  }

  wait(which: Waiter['which'], limitMs: number, done: () => void): void {
    const { clock } = this.#parts
    const wake = (): void => {
      clock.cancel(timer)
      this.#waiters?.delete(waiter)
      done()
    }
    const waiter = { which, wake }
    const timer = clock.after(limitMs, wake)
    this.#waiters ??= new Set()
    this.#waiters.add(waiter)
  }

  stop(): void {
    if (this.#resend !== undefined) this.#parts.clock.cancel(this.#resend)
  }

  #sendTo({ kind, participant, branch }: BranchRecord): void {
    if (kind === 'local') return
    const { txid, decision } = this
    this.#parts.participants.send(participant, { kind: 'decision', txid, branch, decision })
  }
}

/** Whether the branch is in another process, so the decision must be sent there. */
export function isRemote({ kind }: BranchRecord): boolean {
  return kind !== 'local'
}
