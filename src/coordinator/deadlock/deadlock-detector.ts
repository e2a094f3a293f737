import type { Timer, Txid } from '../../base/index.ts'
import type { BlockingSession, TransactionWait, WaitingTransaction } from '../../protocol/index.ts'
import { WAITS_MAX } from '../../protocol/wire/index.ts'
import { type Cycle, cyclesOf, describeCycle, edgesOf, unownedBlockers, type WaitSnapshot } from './cycles.ts'
import { LockWaitClient, type LockWaitClientParts } from './lock-wait-client.ts'
import { type ReportedTransaction, WaitRegistry, type WaitSource } from './wait-registry.ts'

/** What a detector has found since it was created. */
export interface DeadlockStatus {
  /** The number of transactions that it told to abort. */
  readonly found: number
  /** The number of transactions that wait for a lock now, as applications report. */
  readonly waiting: number
}

/**
 * The processes that have sessions of transactions. If a service joined a transaction, the process in which the
 * transaction waits does not know all its sessions.
 */
export interface SessionOwners {
  /** Whether any service joins transactions. */
  readonly areSpread: boolean
  /** Asks these processes whose sessions these are. They answer with their next reports. */
  ask(sessions: readonly BlockingSession[]): void
}

export interface DeadlockDetectorParts extends LockWaitClientParts {
  /** Undefined when no services join. */
  readonly owners?: SessionOwners
}

/**
 * The minimal pause between two snapshots, in ms. MariaDB shows new waits only after a tenth of a second without
 * queries of this kind.
 */
const LOOK_EVERY_MS = 150
/**
 * The pause after a snapshot without a cycle, while no transaction is being aborted. Most waiting transactions are not
 * in a deadlock, and each snapshot costs time.
 */
const CALM_LOOK_EVERY_MS = 300
/**
 * The pause after a snapshot is this many times as long as the snapshot took, so that slow databases are not slowed
 * down further.
 */
const PAUSE_FACTOR = 4
/** If a transaction that was told to abort still waits after this time, in ms, it is considered again. */
const DYING_MS = 2_000

const NOTHING: WaitSnapshot = { databases: new Map(), stores: new Map() }

/**
 * Finds transactions that wait for each other in different participants, and tells the youngest to abort.
 *
 * It does nothing until applications report that transactions have waited for a while in at least two participants.
 * Then it asks those databases which session waits for which, and asks applications and joined services about unknown
 * sessions. A cycle counts as a deadlock when
 * 1. two consecutive snapshots contain each of its waits, and
 * 2. after the second one, every transaction in it was reported again with the same statement.
 *
 * Nothing of this is replicated, and it decides nothing: a transaction is aborted by its own application.
 */
export class DeadlockDetector {
  readonly #parts: DeadlockDetectorParts
  readonly #lockWaits: LockWaitClient
  readonly #registry = new WaitRegistry()
  /** The transactions that were told to abort, and when. */
  readonly #condemned = new Map<Txid, number>()
  /** The last snapshot. */
  #seen = NOTHING
  /** The keys of its edges. */
  #edges: ReadonlySet<string> = new Set()
  /** Cycles in the last two snapshots, and the number of the last report at that time. */
  #suspects: { readonly cycles: readonly Cycle[]; readonly report: number } = { cycles: [], report: 0 }
  #timer: Timer | undefined
  #isLooking = false
  #lastLookMs = Number.NEGATIVE_INFINITY
  #pauseMs = LOOK_EVERY_MS
  #found = 0
  #isClosed = false

  constructor(parts: DeadlockDetectorParts) {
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
    this.#judge(reported)
    this.#endDying()
    if (reported.size > 0) this.#lookSoon()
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

  /** Every report asks for a snapshot. Without reports no transaction waits. */
  #lookSoon(): void {
    if (this.#timer !== undefined || this.#isLooking) return
    const waitMs = Math.max(0, this.#lastLookMs + this.#pauseMs - this.#nowMs())
    this.#timer = this.#parts.clock.after(waitMs, () => {
      this.#timer = undefined
      void this.#look()
    })
  }

  async #look(): Promise<void> {
    const begunMs = this.#nowMs()
    const places = placesToAsk(this.#reported().values(), this.#parts.owners?.areSpread === true)
    const after = this.#suspects.report
    this.#isLooking = true
    const databases = places === undefined ? undefined : await this.#lockWaits.ask(places)
    this.#isLooking = false
    if (this.#isClosed) return
    const nowMs = this.#nowMs()
    const seen = databases === undefined ? NOTHING : { databases, stores: this.#registry.storeWaits(after, nowMs) }
    const isCalm = this.#compare(seen)
    this.#endDying()
    // If no database was asked, none needs a pause.
    if (databases === undefined) return
    this.#askOwners(databases)
    this.#lastLookMs = nowMs
    this.#pauseMs = Math.max(isCalm ? CALM_LOOK_EVERY_MS : LOOK_EVERY_MS, PAUSE_FACTOR * (nowMs - begunMs))
  }

  #askOwners(databases: WaitSnapshot['databases']): void {
    const { owners } = this.#parts
    if (owners?.areSpread !== true) return
    const transactions = [...this.#reported().values()].map(({ transaction }) => transaction)
    const unknown = unownedBlockers(transactions, databases)
    if (unknown.length > 0) owners.ask(unknown.slice(0, WAITS_MAX))
  }

  /** A process reports its own dying transactions, and closes their sessions afterwards. */
  #endDying(): void {
    this.#lockWaits.endDying(this.#registry.parts(this.#nowMs()), this.#seen.databases)
  }

  /** @returns whether the snapshot contains nothing like a deadlock */
  #compare(seen: WaitSnapshot): boolean {
    const nowMs = this.#nowMs()
    for (const [txid, atMs] of this.#condemned) if (nowMs - atMs > DYING_MS) this.#condemned.delete(txid)
    const reported = [...this.#reported().values()].map(({ transaction }) => transaction)
    const edges = edgesOf(reported, seen)
    // A dying transaction no longer waits, but other transactions may wait through it, so its edges are computed, too.
    const dying = new Set(reported.flatMap(({ txid, isDying }) => (isDying || this.#condemned.has(txid) ? [txid] : [])))
    const living = [...edges.values()].filter(({ waiter }) => !dying.has(waiter))
    const twice = living.filter(({ key }) => this.#edges.has(key))
    this.#suspects = { cycles: cyclesOf(twice), report: this.#registry.reports }
    this.#edges = new Set(edges.keys())
    this.#seen = seen
    return dying.size === 0 && cyclesOf(living).length === 0
  }

  /** Tells the victims of confirmed cycles to abort: every transaction in such a cycle was reported again since. */
  #judge(reported: ReadonlyMap<Txid, ReportedTransaction>): void {
    const { cycles, report } = this.#suspects
    if (cycles.length === 0) return
    const isConfirmed = (cycle: Cycle): boolean =>
      cycle.edges.every(({ waiter, branch, statement }) => {
        const said = reported.get(waiter)
        if (said === undefined || said.report <= report || said.transaction.isDying) return false
        return said.transaction.branches.some((each) => each.branch === branch && each.statement === statement)
      })
    const confirmed = cycles.filter(isConfirmed)
    for (const cycle of confirmed) this.#condemn(cycle, reported)
    this.#suspects = { cycles: cycles.filter((cycle) => !confirmed.includes(cycle)), report }
  }

  #condemn(cycle: Cycle, reported: ReadonlyMap<Txid, ReportedTransaction>): void {
    const { victim, edges } = cycle
    const { branch, statement } = edges.find(({ waiter }) => waiter === victim)!
    const words = describeCycle(cycle)
    const verdict = { txid: victim, branch, statement, cycle: words }
    const told = reported.get(victim)!.sources.filter((source) => source.condemn(verdict))
    if (told.length === 0) return
    this.#found += 1
    this.#condemned.set(victim, this.#nowMs())
    this.#parts.logger.info({ txid: victim, cycle: words }, 'a distributed deadlock was found')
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
 * @param areSpread whether a transaction may have several sessions in one database, through services that joined
 */
function placesToAsk(
  reported: Iterable<ReportedTransaction>,
  areSpread: boolean,
): ReadonlyMap<string, readonly string[]> | undefined {
  const places = new Map<string, string[]>()
  let isAnyDying = false
  let waits = 0
  for (const { transaction } of reported) {
    isAnyDying ||= transaction.isDying
    for (const { participant, session, statement } of transaction.branches) {
      if (statement === 0) continue
      waits += 1
      const sessions = places.get(participant)
      if (sessions === undefined) places.set(participant, [session])
      else sessions.push(session)
    }
  }
  return places.size > 1 || isAnyDying || (areSpread && waits > 1) ? places : undefined
}
