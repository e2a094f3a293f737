import {
  type BranchId,
  type Clock,
  type ClusterId,
  parseBranchId,
  RecentMap,
  type Timer,
  type Txid,
} from '../../../base/index.ts'
import { parseBranchTicket } from '../../../protocol/index.ts'
import type { KvBranch } from '../engine/branch.ts'
import type { KvEngine } from '../engine/kv-engine.ts'
import type { KvRefusal } from '../wire/index.ts'
import { busyRefusal } from './refusals.ts'

/** How often to look for expired branches. */
const SCAN_MS = 500
/** Limit of remembered reasons for `explain`. */
const REASONS_MAX = 10_000

/** The branch of a statement outside of transactions, and its time limit. */
const AUTOCOMMIT_BRANCH = parseBranchId(0)
const AUTOCOMMIT_TIMEOUT_MS = 60_000

/** Limits of a key-value store's port. */
export interface KvListenerLimits {
  /** Open branches. Default 10,000. */
  readonly branchesMax: number
  /** Unanswered begins and statements of one connection. Messages that end a transaction don't count. Default 1,000. */
  readonly callsMax: number
  /** Bytes of all unanswered begins and statements. Default 64 MiB. */
  readonly callBytesMax: number
  /** How long after its deadline a branch without PREPARE is rolled back, in ms. Default 10,000. */
  readonly slackMs: number
}

export const KV_LISTENER_LIMITS: KvListenerLimits = {
  branchesMax: 10_000,
  callsMax: 1_000,
  callBytesMax: 64 * 1024 * 1024,
  slackMs: 10_000,
}

export interface KvBranchRegistryParts {
  readonly kv: KvEngine
  readonly name: string
  readonly clusterId: ClusterId
  readonly clock: Clock
  readonly limits: KvListenerLimits
  /** The answer to `status`. */
  readonly status: () => object
  /** Called with the txid of each new branch. */
  readonly onBegin?: (txid: Txid) => void
}

/** An open branch with its session and queue. */
export interface OpenWork {
  readonly txid: Txid
  readonly branchId: BranchId
  readonly branch: KvBranch
  /** Identifies the session that opened it. */
  readonly session: object
  /** Monotonic time at which it is rolled back unless it has voted. */
  readonly dueMs: number
  /** The number of unanswered statements, which run one after the other. */
  queued: number
  /** Settles with the last queued statement. */
  tail: Promise<unknown>
}

/**
 * The open branches, and the sessions of applications.
 *
 * A branch belongs to the session that opened it. It is rolled back when that session ends, at its deadline, or on the
 * application's request. After its vote, only the coordinators can end it (P4).
 */
export class KvBranchRegistry {
  readonly parts: KvBranchRegistryParts
  /** Bytes of all unanswered requests, over all sessions. */
  callBytes = 0
  readonly #open = new Map<Txid, OpenWork>()
  /** Why branches voted abort, or were rolled back. */
  readonly #reasons = new RecentMap<Txid, KvRefusal>(REASONS_MAX)
  readonly #scan: Timer
  #isClosing = false

  constructor(parts: KvBranchRegistryParts) {
    this.parts = parts
    this.#scan = parts.clock.every(SCAN_MS, () => this.#expire())
  }

  /** Rolls back the open branches of a session that has ended. */
  endSession(session: object): void {
    for (const work of [...this.#open.values()]) {
      if (work.session === session) this.#rollBack(work, 'its connection to the application ended')
    }
  }

  /** @throws MalformedIdError, KvTransactionEndedError */
  begin(session: object, text: string): KvRefusal | undefined {
    const { name, clusterId } = this.parts
    const { cluster, participant, txid, branch, timeoutMs } = parseBranchTicket(text)
    if (cluster !== clusterId || participant !== name) return wrongTicket(text, name, clusterId)
    return this.#admit(session, txid, branch, timeoutMs)
  }

  /** Opens the branch of a single statement. @throws KvTransactionEndedError */
  beginAutocommit(session: object, txid: Txid): KvRefusal | undefined {
    return this.#admit(session, txid, AUTOCOMMIT_BRANCH, AUTOCOMMIT_TIMEOUT_MS)
  }

  #admit(session: object, txid: Txid, branchId: BranchId, timeoutMs: number): KvRefusal | undefined {
    const { kv, clock, limits, onBegin } = this.parts
    if (this.#isClosing) return busyRefusal('it is closing')
    if (kv.spaceLow) return busyRefusal('its disk is nearly full')
    if (this.#open.size >= limits.branchesMax) return busyRefusal(`${limits.branchesMax} branches are open`)
    if (this.#open.has(txid)) return begunTwice(txid)
    onBegin?.(txid)
    const branch = kv.begin(txid, branchId)
    const dueMs = clock.monotonicMs() + timeoutMs + limits.slackMs
    this.#open.set(txid, { txid, branchId, branch, session, dueMs, queued: 0, tail: Promise.resolve() })
    return undefined
  }

  /** A transaction's open branch. */
  open(txid: Txid): OpenWork | undefined {
    return this.#open.get(txid)
  }

  /** Runs a statement after all earlier ones of the branch. */
  async inOrder<T>(work: OpenWork, statement: () => Promise<T>): Promise<T> {
    work.queued += 1
    const done = work.tail.then(statement)
    work.tail = done.catch(() => undefined)
    try {
      return await done
    } finally {
      work.queued -= 1
    }
  }

  /** Rolls back a branch with queued statements at its vote: a call was not awaited, and must not be left out. */
  refuseUnawaited(txid: Txid): void {
    const work = this.#open.get(txid)
    if (work !== undefined && work.queued > 0)
      this.#rollBack(work, 'a call was still running at the commit; await every call')
  }

  get openCount(): number {
    return this.#open.size
  }

  /** Removes a branch that has voted or ended. */
  remove(txid: Txid): void {
    this.#open.delete(txid)
  }

  /** Rolls back a branch that has not voted. @returns false if there is none */
  abort(txid: Txid, why: string): boolean {
    const work = this.#open.get(txid)
    return work !== undefined && this.#rollBack(work, why)
  }

  /** Remembers why a transaction can't commit, for `explain`. */
  recordReason(txid: Txid, reason: KvRefusal): void {
    if (this.#reasons.has(txid)) return
    this.#reasons.set(txid, reason)
  }

  reasonOf(txid: Txid): KvRefusal | undefined {
    return this.#reasons.get(txid)
  }

  /** Refuses new branches; open ones may continue. */
  drain(): void {
    this.#isClosing = true
  }

  /** Refuses new branches, and rolls back those that have not voted. */
  close(): void {
    this.drain()
    this.parts.clock.cancel(this.#scan)
    for (const work of [...this.#open.values()]) this.#rollBack(work, 'the participant was stopped')
  }

  #expire(): void {
    const nowMs = this.parts.clock.monotonicMs()
    for (const work of [...this.#open.values()]) {
      if (work.dueMs > nowMs) continue
      this.#rollBack(work, "its transaction's deadline passed without PREPARE")
    }
  }

  #rollBack({ txid }: OpenWork, why: string): boolean {
    this.#open.delete(txid)
    // If it has just voted, only the coordinators can end it.
    if (!this.parts.kv.rollBack(txid, `was rolled back: ${why}`)) return false
    const message = `the branch of ${txid} was rolled back: ${why}. Begin a new transaction`
    this.recordReason(txid, { kind: 'refused', code: 'KV_BRANCH_LOST', message, retryable: true })
    return true
  }
}

function wrongTicket(text: string, name: string, clusterId: ClusterId): KvRefusal {
  const message = `the branch is for ${JSON.stringify(text)}, but this is ${name} of cluster ${clusterId}. Nothing was changed. Correct the name or address in kv()`
  return { kind: 'refused', code: 'BRANCH_WRONG_TICKET', message, retryable: false }
}

function begunTwice(txid: Txid): KvRefusal {
  const message = `${txid} already has an open branch here. Nothing was changed. A transaction has one branch at a participant: use it either in the application or in one call to a service, not in both`
  return { kind: 'refused', code: 'KV_INVALID', message, retryable: false }
}
