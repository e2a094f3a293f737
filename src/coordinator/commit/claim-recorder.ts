import type { Clock, IssuerId, Logger, NodeId, Txid } from '../../base/index.ts'
import type { DecisionLog } from '../../consensus/decision-log/index.ts'
import type { Claim, ClaimReply, ClaimRequest } from '../../protocol/index.ts'
import { ISSUER_TAKEN, refusal } from '../../protocol/index.ts'
import { CLAIMS_MINOR } from '../../protocol/wire/index.ts'
import type { Ledger, LogIdentity } from '../ledger/index.ts'
import type { CoordinatorOptions } from './options.ts'
import type { LedgerProposal } from './proposal-queue.ts'

export interface ClaimRecorderParts {
  readonly log: Pick<DecisionLog, 'memberMinors'>
  readonly ledger: Pick<Ledger, 'hasIssuer' | 'identity' | 'isNew' | 'isForeign' | 'lastUsedMs'>
  readonly clock: Clock
  readonly logger: Logger
  readonly options: Pick<CoordinatorOptions, 'openMax' | 'unclaimedMs'>
  /** Whether this process has seen another leader, or has led before. */
  readonly isWarm: boolean
  readonly randomFill: (bytes: Uint8Array) => void
  readonly propose: (proposal: LedgerProposal) => void
}

/** A claim that waits for its answer. */
interface Waiter {
  readonly request: ClaimRequest
  readonly reply: (reply: ClaimReply) => void
}

/**
 * A leader's part in P9 (coordinator/ledger/ownership.ts): it gives the log an identity, and records the claims of
 * issuers.
 *
 * Invariants:
 * 1. A claim is confirmed only after its record was applied.
 * 2. A claim is recorded only in the log that it names.
 * 3. No record is written that a member can't read. Until all members can, the leader answers that no claim is needed.
 */
export class ClaimRecorder {
  readonly #parts: ClaimRecorderParts
  /** The identity that this leader has proposed. It counts at once, because all later records follow it in the log. */
  #proposed: LogIdentity | undefined
  #awaitingIdentity: Waiter[] = []
  readonly #awaitingRecord = new Map<IssuerId, readonly Waiter[]>()
  #waiterCount = 0
  /** Whether the log was recently in use without an identity. */
  #isWarm: boolean

  constructor(parts: ClaimRecorderParts) {
    this.#parts = parts
    this.#isWarm = parts.isWarm
  }

  /** See `Ledger.isForeign`. */
  isForeign(txid: Txid): boolean {
    const { ledger } = this.#parts
    return ledger.isForeign(txid, ledger.identity ?? this.#proposed)
  }

  /** Proposes an identity if the log has none and every member can read it. */
  identify(): void {
    const { ledger, log, clock, randomFill, propose } = this.#parts
    if (ledger.identity !== undefined || this.#proposed !== undefined) return
    const { isNew } = ledger
    // A member of a new log that is not up yet is assumed to run this release: the log may replace a lost one, and
    // can't wait.
    if (!(log.memberMinors?.() ?? []).every((minor) => (minor === undefined ? isNew : minor >= CLAIMS_MINOR))) {
      this.#isWarm = true
      return
    }
    const random = Buffer.alloc(8)
    randomFill(random)
    const nowMs = Math.floor(clock.wallMs())
    this.#proposed = {
      logId: random.toString('hex'),
      createdMs: isNew ? nowMs : 0,
      unclaimedBeforeMs: isNew ? 0 : this.#unclaimedBeforeMs(nowMs),
    }
    propose({ command: { kind: 'identity', ...this.#proposed }, proposer: undefined, reserve: true })
  }

  /** The identity was applied. */
  identified(): void {
    const { ledger, logger } = this.#parts
    logger.info(
      { logId: ledger.identity?.logId },
      'this log now has an identity, and decides only its own transactions',
    )
    for (const { request, reply } of this.#awaitingIdentity.splice(0)) this.claim(request, reply)
  }

  claim(request: ClaimRequest, reply: Waiter['reply']): void {
    const { ledger, options, propose } = this.#parts
    this.identify()
    if (this.#waiterCount + this.#awaitingIdentity.length >= options.openMax) return reply(refusal('OVERLOADED'))
    const waiter = { request, reply }
    const logId = ledger.identity?.logId
    if (logId === undefined && this.#proposed !== undefined) return void this.#awaitingIdentity.push(waiter)
    const { issuer, fromMs, beforeMs } = request
    if (request.logId === undefined && ledger.hasIssuer(issuer)) return reply(ISSUER_TAKEN)
    if (logId === undefined || logId !== request.logId || fromMs >= beforeMs) return reply({ kind: 'claimed', logId })
    this.#awaitingRecord.set(issuer, [...(this.#awaitingRecord.get(issuer) ?? []), waiter])
    this.#waiterCount++
    const dropped = (reason: 'backPressure' | 'diskFull'): void =>
      this.#answer(issuer, (each) => each === waiter, refusal(reason === 'diskFull' ? 'DISK_FULL' : 'OVERLOADED'))
    const proposer = { accepted: () => {}, dropped }
    propose({ command: { kind: 'claim', issuer, fromMs, beforeMs }, proposer, reserve: false })
  }

  /** A claim was applied. */
  claimed({ issuer, fromMs, beforeMs }: Claim): void {
    const isThis = ({ request }: Waiter): boolean => request.fromMs === fromMs && request.beforeMs === beforeMs
    this.#answer(issuer, isThis, { kind: 'claimed', logId: this.#parts.ledger.identity?.logId })
  }

  /** The leadership has ended. Proposed claims may still be applied. */
  end(leader: NodeId | undefined): void {
    for (const { reply } of this.#awaitingIdentity.splice(0)) reply(refusal('NOT_LEADER', leader))
    const pending = refusal('OUTCOME_PENDING', leader)
    for (const issuer of [...this.#awaitingRecord.keys()]) this.#answer(issuer, () => true, pending)
  }

  /**
   * Transactions that began without a claim may still be open, so they are exempt. But after a cold start the log may
   * be an old copy, whose original has continued and recorded claims. Then the exemption ends shortly after the log's
   * own last transaction.
   */
  #unclaimedBeforeMs(nowMs: number): number {
    const { ledger, options } = this.#parts
    if (options.unclaimedMs === 0) return 0
    const activeMs = this.#isWarm ? nowMs : Math.min(nowMs, ledger.lastUsedMs)
    return activeMs + options.unclaimedMs
  }

  #answer(issuer: IssuerId, which: (waiter: Waiter) => boolean, answer: ClaimReply): void {
    const waiters = this.#awaitingRecord.get(issuer) ?? []
    const others = waiters.filter((waiter) => !which(waiter))
    if (others.length === 0) this.#awaitingRecord.delete(issuer)
    else this.#awaitingRecord.set(issuer, others)
    this.#waiterCount -= waiters.length - others.length
    for (const { reply } of waiters.filter(which)) reply(answer)
  }
}
