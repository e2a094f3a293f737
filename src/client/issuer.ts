import {
  type Clock,
  type IssuerId,
  issueTxid,
  SEQUENCE_COUNT,
  type Txid,
  toError,
  txidTimeMs,
  waitAtMost,
} from '../base/index.ts'
import { detached } from '../databases/sql/index.ts'
import { type CoordinatorClient, type Refusal, refusal } from '../protocol/index.ts'
import { DEFAULTS } from './defaults.ts'
import { RequestRefusedError } from './errors.ts'

/** Coordinators that take claims. */
export type ClaimTaker = Pick<CoordinatorClient, 'clusterId' | 'describe'> & Required<Pick<CoordinatorClient, 'claim'>>

export interface IssuerParts {
  readonly coordinators: ClaimTaker
  readonly clock: Clock
  /**
   * A claim reaches this far beyond the newest txid, and is extended when half of that is left. So a busy client never waits for one.
   * It is short because a copy of the log owns these txids too.
   */
  readonly leadMs: number
  /** The coordinators answered from another log than before. */
  readonly onLogChanged: (from: string, to: string) => void
}

/** Refusals after which the claim is sent again while a transaction waits for it. */
const REPEATED: ReadonlySet<string> = new Set<Refusal['code']>(['NOT_LEADER', 'OUTCOME_PENDING', 'OVERLOADED'])

/**
 * Makes txids under one issuer id, and claims each in the log that is to decide it. Only a list of deciding databases has several
 * logs. The times of its txids never decrease, and no txid is made twice.
 */
export class SharedIssuer {
  readonly id: IssuerId
  readonly #parts: Omit<IssuerParts, 'coordinators'>
  readonly #sinceMs: number
  readonly #issuers = new Map<ClaimTaker, Issuer>()
  #newestMs: number
  /** How many txids have the time `#newestMs`. */
  #newestCount = 0

  constructor(parts: Omit<IssuerParts, 'coordinators'>, random: Buffer, nowMs: number) {
    this.id = random.readUInt32BE(0) as IssuerId
    this.#parts = parts
    this.#sinceMs = this.#newestMs = nowMs
  }

  /** False when a log lacks its claims, or the clock was set back or has not moved for too many txids. */
  canIssue(nowMs: number): boolean {
    for (const issuer of this.#issuers.values()) if (!issuer.accepts(nowMs)) return false
    return nowMs > this.#newestMs || (nowMs === this.#newestMs && this.#newestCount < SEQUENCE_COUNT)
  }

  issue(nowMs: number): Txid {
    this.#newestCount = nowMs === this.#newestMs ? this.#newestCount + 1 : 1
    this.#newestMs = nowMs
    return issueTxid(nowMs, this.id, this.#newestCount - 1)
  }

  /** Begins to claim one of its txids. @param logId that of the log, if an earlier issuer has learned it */
  claimIn(coordinators: ClaimTaker, txid: Txid, logId?: string): Issuer {
    const create = (): Issuer => new Issuer({ ...this.#parts, coordinators }, this.id, this.#sinceMs, logId)
    const issuer = this.#issuers.getOrInsertComputed(coordinators, create)
    issuer.adopt(txid)
    return issuer
  }
}

/**
 * Claims the txids of a `SharedIssuer` in one log (P9, coordinator/ledger/ownership.ts).
 *
 * Invariants:
 * 1. At most one claim is under way. It begins where the last confirmed one ended.
 * 2. A span that may have reached one log is never offered to another, because both would then own it.
 * 3. Its first request has no log id. The log refuses that if another issuer has the same id, and would make the same txids.
 */
export class Issuer {
  readonly #id: IssuerId
  readonly #parts: IssuerParts
  /** The log id that an earlier issuer has learned. */
  readonly #expected: string | undefined
  #logId: string | undefined
  #newestMs: number
  /** Earlier txids were offered to a log that has been replaced. */
  #fromMs: number
  /** The end of the confirmed claims. */
  #claimedMs: number
  /** The end of the claims that may have reached the log without a confirmation. */
  #offeredMs = 0
  #isRetired = false
  #request: Promise<Refusal | undefined> | undefined

  constructor(parts: IssuerParts, id: IssuerId, nowMs: number, logId: string | undefined) {
    this.#parts = parts
    this.#id = id
    this.#expected = logId
    this.#newestMs = this.#fromMs = this.#claimedMs = nowMs
  }

  get logId(): string | undefined {
    return this.#logId
  }

  /** Takes no more txids, because the log lacks its claims, or has another issuer with its id. */
  retire(): void {
    this.#isRetired = true
  }

  /** Whether it could claim a txid of this time. */
  accepts(nowMs: number): boolean {
    return !this.#isRetired && nowMs >= this.#fromMs
  }

  /** Claims a txid in the background. */
  adopt(txid: Txid): void {
    this.#newestMs = Math.max(this.#newestMs, txidTimeMs(txid))
    if (this.#newestMs + this.#parts.leadMs / 2 >= this.#claimedMs) void this.#extend()
  }

  /** Whether the log has confirmed the claim of this txid. */
  isClaimed(txid: Txid): boolean {
    const madeMs = txidTimeMs(txid)
    return madeMs >= this.#fromMs && madeMs < this.#claimedMs
  }

  /** Waits for the claim of a txid that it has adopted. Resolves with a refusal if it is not confirmed in time. Never rejects. */
  async claim(txid: Txid, timeoutMs: number): Promise<Refusal | undefined> {
    const { clock, coordinators } = this.#parts
    const dueMs = clock.monotonicMs() + timeoutMs
    while (!this.isClaimed(txid)) {
      const madeMs = txidTimeMs(txid)
      if (madeMs < this.#fromMs || madeMs > this.#newestMs) return FOREIGN
      const leftMs = dueMs - clock.monotonicMs()
      if (leftMs <= 0) return unavailable(coordinators.describe?.())
      const refused = await waitAtMost(clock, leftMs, this.#extend())
      if (refused !== undefined && (refused.cause !== undefined || !REPEATED.has(refused.code))) return refused
    }
    return undefined
  }

  #extend(): Promise<Refusal | undefined> {
    // Detached, because a connection that opens here must not keep the async context of a transaction.
    this.#request ??= detached(() => this.#send())
      .catch(failure)
      .finally(() => {
        this.#request = undefined
      })
    return this.#request
  }

  async #send(): Promise<Refusal | undefined> {
    const { coordinators, onLogChanged } = this.#parts
    const timeoutMs = DEFAULTS.outcomeTimeoutMs
    const clusterId = await coordinators.clusterId({ timeoutMs })
    for (;;) {
      const logId = this.#logId
      const beforeMs = this.#newestMs + this.#parts.leadMs
      const request = { clusterId, logId, issuer: this.#id, fromMs: this.#claimedMs, beforeMs }
      const reply = await coordinators.claim(request, timeoutMs)
      const isUnanswered = reply.kind === 'refused' ? reply.code === 'OUTCOME_PENDING' : reply.hasUnanswered === true
      // A claim without a log id is recorded nowhere.
      if (isUnanswered && logId !== undefined) this.#offeredMs = beforeMs
      if (reply.kind === 'refused' && reply.code === 'TXN_FOREIGN') this.retire()
      if (reply.kind === 'refused') return reply
      if (reply.logId === undefined || reply.logId === logId) {
        this.#claimedMs = Math.max(this.#claimedMs, beforeMs)
        return undefined
      }
      this.#logId = reply.logId
      const previous = logId ?? this.#expected ?? reply.logId
      if (previous !== reply.logId) onLogChanged(previous, reply.logId)
      if (logId === undefined) continue
      this.#fromMs = this.#claimedMs = Math.max(this.#claimedMs, this.#offeredMs)
      if (this.#newestMs < this.#fromMs) return undefined
    }
  }
}

const FOREIGN = refusal(
  'TXN_FOREIGN',
  undefined,
  'the coordinators’ log was replaced after this transaction began; begin a new transaction',
)

function unavailable(details: string | undefined): Refusal {
  const message = `no leading coordinator answered in time${details === undefined ? '' : ` (${details})`}`
  return refusal('NOT_LEADER', undefined, message)
}

/** The cluster's id could not be learned. Only a timeout is worth another attempt. */
function failure(thrown: unknown): Refusal {
  if (thrown instanceof RequestRefusedError)
    return { kind: 'refused', code: thrown.refusal, message: thrown.message, retryable: false, leader: undefined }
  const { code, message } = toError(thrown) as Error & { readonly code?: string }
  return refusal(code === 'COORDINATOR_UNAVAILABLE' ? 'NOT_LEADER' : 'SHUTTING_DOWN', undefined, message)
}
