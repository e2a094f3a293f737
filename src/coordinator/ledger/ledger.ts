import { type IssuerId, type Txid, txidTimeMs } from '../../base/index.ts'
import type { Knowledge, Outcome, OverrideTarget, Settlement, TransactionView } from '../../protocol/transaction.ts'
import { applyCommand } from './apply.ts'
import { phaseTwoBranches } from './branches.ts'
import type { Guard, LedgerCommand, LedgerEffect, LogIdentity } from './commands.ts'
import { ledgerDigest } from './digest.ts'
import { isForeign, isGuarded, isLost, knowledgeOf } from './knowledge.ts'
import { LedgerRestore } from './ledger-restore.ts'
import { LedgerSnapshot } from './ledger-snapshot.ts'
import { BUCKET_SPAN_MS } from './outcome-table.ts'
import { needsOperator, orderedOutcome } from './settlements.ts'
import { emptyLedgerState, type LedgerState } from './state.ts'
import { validateState } from './validate.ts'
import { type ListFilter, listViews, transactionViewOf } from './views.ts'
import { suggestWatermark, type WatermarkPolicy } from './watermark.ts'
import { type WitnessedBranch, witnessedIn, witnessedOf } from './witnessed.ts'

/**
 * The coordinator's state machine: committed log records in, effects out. Synchronous and deterministic; every replica
 * keeps one, and only the leader carries out the effects.
 *
 * @example
 * const ledger = new Ledger()
 * const effects: LedgerEffect[] = []
 * ledger.apply({ kind: 'aborted', txid, reason: 'presumed', participant: undefined, branches: [] }, effects)
 * effects.map(({ kind }) => kind) // ['decided', 'completed']
 */
export class Ledger {
  #state: LedgerState = emptyLedgerState()

  /**
   * Applies one committed record and appends what the leader must do to `effects`. Never throws for a record that
   * decodeCommands returned. The record is kept, not copied, so do not change it afterwards.
   * @throws InvariantError when the ledger itself is broken: stop the process
   */
  apply(command: LedgerCommand, effects: LedgerEffect[]): void {
    applyCommand(this.#state, command, effects)
  }

  /**
   * What a new leader must do, in log order: ask for the votes of undecided transactions, and deliver the decisions of
   * decided ones.
   */
  pending(): LedgerEffect[] {
    const effects: LedgerEffect[] = []
    for (const { txid, timeoutMs, outcome, branches } of this.#state.open.values()) {
      if (outcome === undefined) {
        if (!this.isGuarded(txid) && !this.isLost(txid)) effects.push({ kind: 'askVotes', txid, timeoutMs, branches })
      } else effects.push({ kind: 'decided', txid, outcome, branches: phaseTwoBranches(branches) })
    }
    return effects
  }

  /** What is known of `txid`. Before answering "aborted" for an `unknown` one, write the `aborted` record (P5). */
  knowledge(txid: Txid): Knowledge {
    return knowledgeOf(this.#state, txid)
  }

  /**
   * As `knowledge`, for answers to other processes. They take "forgotten" to mean that a branch which is still prepared
   * must abort. If another log or a lost part of this one may have committed the transaction, the answer is "unknown".
   */
  answer(txid: Txid): Knowledge {
    const known = this.knowledge(txid)
    if (known.kind === 'preparing' && (this.isGuarded(txid) || this.isLost(txid))) return { kind: 'unknown' }
    return known.kind === 'forgotten' && (this.isLost(txid) || this.isForeign(txid)) ? { kind: 'unknown' } : known
  }

  /** The outcome that a pending override prescribes for a branch of `txid`. */
  ordered(txid: Txid, which: OverrideTarget): Outcome | undefined {
    return orderedOutcome(this.#state, txid, which)
  }

  /** The span of txids whose decisions a lost part of the log may contain, after an operator lifted its guard. */
  get lost(): Guard | undefined {
    return this.#state.lost
  }

  /**
   * True when a lost part of the log may contain the decision of `txid`, even after the guard was lifted: then only an
   * operator decides.
   */
  isLost(txid: Txid): boolean {
    return isLost(this.#state, txid)
  }

  /** True when a lost part of the log may contain the decision of `txid`: then no coordinator decides it. */
  isGuarded(txid: Txid): boolean {
    return isGuarded(this.#state, txid)
  }

  /**
   * True when `txid` was not begun against this log: then only an operator may end its branches (P9).
   *
   * @param identity one that the leader has proposed, because it counts for every later record
   */
  isForeign(txid: Txid, identity = this.#state.identity): boolean {
    return isForeign(this.#state, identity, txid)
  }

  hasIssuer(issuer: IssuerId): boolean {
    return this.#state.claims.has(issuer)
  }

  get identity(): LogIdentity | undefined {
    return this.#state.identity
  }

  /** True when the log has never recorded a transaction or a loss. */
  get isNew(): boolean {
    const { committedCount, abortedCount, open, guard, lost } = this.#state
    return committedCount + abortedCount + open.size === 0 && guard === undefined && lost === undefined
  }

  /** The transaction with all that remains of it; undefined when unknown or forgotten. */
  transaction(txid: Txid): TransactionView | undefined {
    return transactionViewOf(this.#state, txid)
  }

  /** Open transactions first, then those that wait for an operator, then finished ones. */
  list(filter: ListFilter): TransactionView[] {
    return listViews(this.#state, filter)
  }

  /** The finished transactions in pages, the newest first, for `witnessed`. */
  get finishedPages(): readonly number[] {
    return this.#state.finished.pages()
  }

  /** Branches of finished commits that must have a witness row in `database`. Scans every transaction of the page. */
  witnessed(database: string, page: number): readonly WitnessedBranch[] {
    return witnessedIn(this.#state, database, page)
  }

  witnessedOf(database: string, txid: Txid): readonly WitnessedBranch[] {
    return witnessedOf(this.#state, database, txid)
  }

  /** Overrides, oldest first: the latest thousand, and all that are not acknowledged yet. */
  get settlements(): readonly Settlement[] {
    return this.#state.settlements
  }

  /** Settlements that need an operator: not carried out, or not as decided. */
  get unacknowledged(): readonly Settlement[] {
    return this.#state.settlements.filter(needsOperator)
  }

  /** The watermark that a leader should propose; undefined when it is not worth a record. Changes nothing. */
  suggestWatermark(policy: WatermarkPolicy): number | undefined {
    return suggestWatermark(this.#state, policy)
  }

  /**
   * The present state, to be written in pieces while more records are applied. This is fast: the tables of finished
   * transactions are frozen, new entries go to other tables, and the open transactions are listed.
   */
  freeze(): LedgerSnapshot {
    return new LedgerSnapshot(this.#state)
  }

  /** Starts to replace the state with the result of `freeze`, from this ledger or another replica's. */
  restore(): LedgerRestore {
    return new LedgerRestore((state) => {
      this.#state = state
    })
  }

  /** Sixteen hex digits, equal on all replicas at the same applied index. */
  digest(): string {
    return ledgerDigest(this.#state)
  }

  /** @throws InvariantError with the number of the broken invariant (state.ts) */
  validate(): void {
    validateState(this.#state)
  }

  /** Transactions that wait for votes or for acknowledgements. */
  get openCount(): number {
    return this.#state.open.size
  }

  /** Open transactions without a decision, except lost ones, for which nothing waits. */
  get preparingCount(): number {
    const { preparingCount, lost, open } = this.#state
    return preparingCount - (lost === undefined ? 0 : [...open.keys()].filter((txid) => this.isLost(txid)).length)
  }

  /** Open transactions with a decision that not every branch has acknowledged. */
  get decidedCount(): number {
    return this.#state.open.size - this.#state.preparingCount
  }

  /** Finished transactions that are remembered. */
  get finishedCount(): number {
    return this.#state.finished.count
  }

  /** Transactions with a branch that ended against the decision, or in an unknown way. */
  get heuristicCount(): number {
    return this.#state.heuristicCount
  }

  /** Decisions to commit since the start of the log. */
  get committedCount(): number {
    return this.#state.committedCount
  }

  /** Decisions to abort since the start of the log, tombstones included. */
  get abortedCount(): number {
    return this.#state.abortedCount
  }

  /**
   * When the newest remembered finished transaction was made, according to its txid, within a few seconds; undefined if
   * there is none.
   */
  get newestMs(): number | undefined {
    const newest = this.#state.finished.countsByBucket().at(-1)
    return newest === undefined ? undefined : newest[0] * BUCKET_SPAN_MS
  }

  /** As `newestMs`, but open transactions count too, and the default is the watermark. It examines every open one. */
  get lastUsedMs(): number {
    let lastMs = this.newestMs ?? this.watermarkMs
    for (const { txid } of this.#state.open.values()) lastMs = Math.max(lastMs, txidTimeMs(txid))
    return lastMs
  }

  /** Txids made before this (milliseconds since 1970) may have been forgotten. */
  get watermarkMs(): number {
    return this.#state.watermarkMs
  }

  /** The span of guarded txids, if there is one. */
  get guard(): Guard | undefined {
    return this.#state.guard
  }

  /** Bytes that the finished transactions occupy. */
  get finishedBytes(): number {
    return this.#state.finished.bytes
  }
}
