import { type Cycle, cyclesOf, describeCycle, type Timer, type Txid } from '../../base/index.ts'
import type { TransactionWait, WaitingTransaction } from '../../protocol/index.ts'
import { edgesOf, type StatementEdge, type WaitSnapshot } from './edges.ts'
import { LockWaitClient, type LockWaitClientParts } from './lock-wait-client.ts'
import { type ReportedTransaction, WaitRegistry, type WaitSource } from './wait-registry.ts'

/** What a detector has found since it was created. */
export interface DeadlockStatus {
  /** The number of transactions that it chose as victims. */
  readonly found: number
  /** The number of transactions that wait for a lock now, as applications report. */
  readonly waiting: number
}

/**
 * The minimal pause between two snapshots, in ms. MariaDB shows new waits only after a tenth of a second without
 * queries of this kind.
 */
const SNAPSHOT_EVERY_MS = 150
/**
 * The pause after a snapshot without a cycle, while no transaction is being aborted. Most waiting transactions are not
 * in a deadlock, and each snapshot costs time.
 */
const IDLE_SNAPSHOT_EVERY_MS = 300
/**
 * The pause after a snapshot is at least its duration times this factor, so that slow databases are not slowed down
 * further.
 */
const PAUSE_FACTOR = 4
/** If a victim still waits after this time, in ms, it is considered again. */
const ABORTING_MS = 2_000

/** A wait counts once this many consecutive snapshots contain it. */
const SNAPSHOTS_MIN = 2
/**
 * The same for a wait through an unknown session. That may belong to the youngest transaction of the cycle, which its
 * application reports up to four reports after the wait began. Each snapshot follows a report.
 */
const INDIRECT_SNAPSHOTS_MIN = 5

const NOTHING: WaitSnapshot = { databases: new Map(), stores: new Map() }

/**
 * Finds transactions that wait for each other in different participants, and asks the youngest to abort.
 *
 * It does nothing until applications report that transactions have waited for a while in at least two participants, or in one that
 * `missesCycles`. Then it asks those databases which session waits for which. A cycle counts as a deadlock when
 * 1. consecutive snapshots contain each of its waits, and
 * 2. after the last one, every transaction in it was reported again with the same statement.
 *
 * None of this is replicated, and it decides nothing: a transaction is aborted by its own application.
 */
export class DeadlockDetector {
  readonly #parts: LockWaitClientParts
  readonly #lockWaits: LockWaitClient
  readonly #registry = new WaitRegistry()
  /** The victims, and when each was asked to abort. */
  readonly #victims = new Map<Txid, number>()
  /** The last snapshot. */
  #seen = NOTHING
  /** The keys of its edges, each with the number of consecutive snapshots that contain it. */
  #edges: ReadonlyMap<string, number> = new Map()
  /** Cycles in the last snapshots, and the number of the last report at that time. */
  #suspects: { readonly cycles: readonly Cycle<StatementEdge>[]; readonly report: number } = { cycles: [], report: 0 }
  #timer: Timer | undefined
  #isTakingSnapshot = false
  #lastSnapshotMs = Number.NEGATIVE_INFINITY
  #pauseMs = SNAPSHOT_EVERY_MS
  #found = 0
  #isClosed = false

  constructor(parts: LockWaitClientParts) {
    this.#parts = parts
    this.#lockWaits = new LockWaitClient(parts)
  }

  get status(): DeadlockStatus {
    return { found: this.#found, waiting: [...this.#reported().values()].filter(isWaiting).length }
  }

  /** An application reports which of its transactions wait. */
  waiting(source: WaitSource, transactions: readonly WaitingTransaction[]): void {
    if (this.#isClosed) return
    this.#registry.waiting(source, transactions, this.#nowMs())
    const reported = this.#reported()
    this.#abortConfirmed(reported)
    this.#cancelAborting()
    if (reported.size > 0) this.#scheduleSnapshot()
  }

  /** A key-value store reports which transaction waits for which in it. */
  lockWaits(source: object, participant: string, waits: readonly TransactionWait[]): void {
    if (!this.#isClosed) this.#registry.store(source, participant, waits, this.#nowMs())
  }

  /** The connection of an application or a participant has ended. */
  leave(source: object): void {
    this.#registry.leave(source)
  }

  close(): void {
    this.#isClosed = true
    if (this.#timer !== undefined) this.#parts.clock.cancel(this.#timer)
  }

  /** Every report triggers a snapshot. Without reports, no transaction is waiting. */
  #scheduleSnapshot(): void {
    if (this.#timer !== undefined || this.#isTakingSnapshot) return
    const waitMs = Math.max(0, this.#lastSnapshotMs + this.#pauseMs - this.#nowMs())
    this.#timer = this.#parts.clock.after(waitMs, () => {
      this.#timer = undefined
      void this.#takeSnapshot()
    })
  }

  async #takeSnapshot(): Promise<void> {
    const begunMs = this.#nowMs()
    const byParticipant = sessionsToQuery(this.#reported().values(), this.#lockWaits)
    const after = this.#suspects.report
    this.#isTakingSnapshot = true
    const databases = byParticipant === undefined ? undefined : await this.#lockWaits.ask(byParticipant)
    this.#isTakingSnapshot = false
    if (this.#isClosed) return
    const nowMs = this.#nowMs()
    const seen = databases === undefined ? NOTHING : { databases, stores: this.#registry.storeWaits(after, nowMs) }
    const isIdle = this.#compare(seen)
    this.#cancelAborting()
    // If no database was asked, none needs a pause.
    if (databases === undefined) return
    this.#lastSnapshotMs = nowMs
    this.#pauseMs = Math.max(isIdle ? IDLE_SNAPSHOT_EVERY_MS : SNAPSHOT_EVERY_MS, PAUSE_FACTOR * (nowMs - begunMs))
  }

  /** Cancels the blocked statements of aborting transactions. */
  #cancelAborting(): void {
    this.#lockWaits.cancelAborting(this.#reported().values(), this.#seen.databases)
  }

  /** @returns whether the snapshot contains no cycle and no aborting transaction */
  #compare(seen: WaitSnapshot): boolean {
    const nowMs = this.#nowMs()
    for (const [txid, atMs] of this.#victims) if (nowMs - atMs > ABORTING_MS) this.#victims.delete(txid)
    const reported = [...this.#reported().values()].map(({ transaction }) => transaction)
    const edges = edgesOf(reported, seen)
    // An aborting transaction no longer waits, but other transactions may wait through it, so its edges are computed,
    // too.
    const aborting = new Set(
      reported.flatMap(({ txid, isDying }) => (isDying || this.#victims.has(txid) ? [txid] : [])),
    )
    const active = [...edges.values()].filter(({ waiter }) => !aborting.has(waiter))
    this.#edges = new Map([...edges.keys()].map((key) => [key, (this.#edges.get(key) ?? 0) + 1]))
    const lasting = active.filter(
      ({ key, isIndirect }) => this.#edges.get(key)! >= (isIndirect ? INDIRECT_SNAPSHOTS_MIN : SNAPSHOTS_MIN),
    )
    this.#suspects = { cycles: cyclesOf(lasting), report: this.#registry.reports }
    this.#seen = seen
    return aborting.size === 0 && cyclesOf(active).length === 0
  }

  /**
   * Asks the victims of confirmed cycles to abort. A cycle is confirmed when each of its transactions was reported
   * again after the snapshot.
   */
  #abortConfirmed(reported: ReadonlyMap<Txid, ReportedTransaction>): void {
    const { cycles, report } = this.#suspects
    if (cycles.length === 0) return
    const isConfirmed = (cycle: Cycle<StatementEdge>): boolean =>
      cycle.edges.every(({ waiter, branch, statement }) => {
        const latest = reported.get(waiter)
        if (latest === undefined || latest.report <= report || latest.transaction.isDying) return false
        return latest.transaction.branches.some((each) => each.branch === branch && each.statement === statement)
      })
    const confirmed = cycles.filter(isConfirmed)
    for (const cycle of confirmed) this.#abortVictim(cycle, reported)
    this.#suspects = { cycles: cycles.filter((cycle) => !confirmed.includes(cycle)), report }
  }

  #abortVictim(cycle: Cycle<StatementEdge>, reported: ReadonlyMap<Txid, ReportedTransaction>): void {
    const { victim, edges } = cycle
    const { branch, statement } = edges.find(({ waiter }) => waiter === victim)!
    const description = describeCycle(cycle)
    const verdict = { txid: victim, branch, statement, cycle: description }
    if (!reported.get(victim)!.source.abortVictim(verdict)) return
    this.#found += 1
    this.#victims.set(victim, this.#nowMs())
    this.#parts.logger.info({ txid: victim, cycle: description }, 'a distributed deadlock was found')
  }

  #reported(): ReadonlyMap<Txid, ReportedTransaction> {
    return this.#registry.transactions(this.#nowMs())
  }

  #nowMs(): number {
    return this.#parts.clock.monotonicMs()
  }
}

function isWaiting({ transaction }: ReportedTransaction): boolean {
  return transaction.branches.some(({ statement }) => statement > 0)
}

/**
 * Each participant with the sessions to ask for; undefined when there can't be a deadlock that no database finds by
 * itself.
 */
function sessionsToQuery(
  reported: Iterable<ReportedTransaction>,
  databases: LockWaitClient,
): ReadonlyMap<string, readonly string[]> | undefined {
  const byParticipant = new Map<string, string[]>()
  let isAnyAborting = false
  let hasSeveralSessions = false
  let waits = 0
  for (const { transaction } of reported) {
    isAnyAborting ||= transaction.isDying
    // Tenants are reported under the name of their server.
    const participants = new Set(transaction.branches.map(({ participant }) => participant))
    hasSeveralSessions ||= participants.size < transaction.branches.length
    for (const { participant, session, statement } of transaction.branches) {
      if (statement === 0) continue
      waits += 1
      const sessions = byParticipant.get(participant)
      if (sessions === undefined) byParticipant.set(participant, [session])
      else sessions.push(session)
    }
  }
  const mayMissCycle = hasSeveralSessions || [...byParticipant.keys()].some((name) => databases.missesCycles(name))
  return byParticipant.size > 1 || isAnyAborting || (mayMissCycle && waits > 1) ? byParticipant : undefined
}
