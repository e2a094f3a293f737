import { issuerOf, type Txid, txidTimeMs } from '../../base/index.ts'
import type { DecisionRow, DecisionStore, DecisionTables, History, StoreState } from '../../databases/sql/index.ts'
import type { Claim } from '../../protocol/index.ts'

/**
 * What the decision tables say about a transaction. Only the first three allow a prepared branch to be ended.
 *
 * - `forgotten`: it has no commit row, and is below the watermark. If it was committed, none of its branches is still prepared.
 * - `undecided`: it is running, or (without presumed abort) has no row.
 * - `foreign`: it was not claimed in these tables. They are a copy, were restored, or belong to another application.
 * - `otherHistory`: it was claimed before a failover or a restore, which may have lost its commit row.
 */
export type Verdict = 'committed' | 'aborted' | 'forgotten' | 'undecided' | 'foreign' | 'otherHistory'

/** The oldest is dropped first. */
const KNOWN_COMMITS_MAX = 10_000

/**
 * The rules by which rows of the deciding database become outcomes (docs/internals/deciding-database.md).
 *
 * 1. P2: a txid has one row, because it is the primary key. Applications write commit rows; only `inquire` writes abort rows.
 * 2. P5: `aborted` is answered only when an abort row is durable. It refuses the commit row of a process that had stalled.
 * 3. P9: a missing row means an abort only if the txid was claimed in these tables, in their present history.
 * 4. An abort row is **proven** if it was written under rule 3, or by the transaction's own process. It then holds in every history.
 */
export class Decisions {
  readonly #store: DecisionStore
  readonly #isFailoverSynchronous: boolean
  readonly #knownCommits = new Set<Txid>()

  constructor(store: DecisionStore, isFailoverSynchronous: boolean) {
    this.#store = store
    this.#isFailoverSynchronous = isFailoverSynchronous
  }

  /**
   * Records a claim, unless the tables are not the expected ones.
   *
   * @param others the databases in which the issuer may prepare branches
   */
  claim(claim: Claim, others: readonly string[], isExpected: (state: StoreState) => boolean): Promise<StoreState> {
    return this.#store.transact(async (tables) => {
      const state = await tables.state()
      if (!isExpected(state)) return state
      const { history } = state
      // After a gap the issuer has used another server, which owns the txids in between.
      const previous = (await tables.claimsOf(claim.issuer)).find(
        (each) => each.fromMs <= claim.fromMs && each.beforeMs >= claim.fromMs && isSame(each.history, history),
      )
      const { issuer, beforeMs } = claim
      await tables.putClaim({ issuer, fromMs: previous?.fromMs ?? claim.fromMs, beforeMs, history, others })
      return state
    })
  }

  /** This process has received the answer to the transaction's COMMIT, and knows its outcome even if a failover loses the row. */
  noteCommit(txid: Txid): void {
    const known = this.#knownCommits.add(txid)
    if (known.size > KNOWN_COMMITS_MAX) known.delete(known.values().next().value!)
  }

  /**
   * Returns the transaction's outcome, and aborts it if it has none yet (presumed abort).
   *
   * @param isKnownAborted whether this process ran the transaction, and has proof that its deciding branch has not committed and never will
   */
  async inquire(txid: Txid, isKnownAborted = false): Promise<Verdict> {
    if (this.#knownCommits.has(txid)) return 'committed'
    const { verdict, state } = await this.#store.transact(async (tables) => {
      const state = await tables.state()
      const obstacle = isKnownAborted ? undefined : await this.#obstacle(tables, txid, state)
      const found = obstacle && (await tables.read(txid))
      if (obstacle !== undefined && found?.isCommitted !== true && found?.isProven !== true)
        return { verdict: obstacle, state }
      // This writes even if the row exists: a commit can be visible before the synchronous standby has it.
      const row = await tables.lock(txid, obstacle === undefined)
      // The clean-up may have deleted the commit row since it was read.
      return { verdict: row !== 'abort' ? ROWS[row] : found?.isCommitted ? obstacle! : 'aborted', state }
    })
    return verdict === 'aborted' ? this.#unlessForgotten(txid, state) : verdict
  }

  /**
   * The same, but presumes no abort that `outcome()` would report.
   *
   * @param mayFence whether to abort a transaction below the watermark. That is reported as `forgotten`, which is true of any outcome
   */
  async recorded(txid: Txid, mayFence: boolean): Promise<Verdict> {
    const isSettled = await this.#store.transact(
      async (tables) =>
        (await tables.read(txid)) !== undefined || (mayFence && txidTimeMs(txid) < (await tables.state()).watermarkMs),
    )
    return isSettled ? this.inquire(txid) : 'undecided'
  }

  /** The same without any write, for display. The answer must not be acted on. */
  async peek(txid: Txid): Promise<Verdict> {
    return this.#store.transact(async (tables) => {
      const row = await tables.read(txid)
      if (row?.isCommitted === true) return 'committed'
      const state = await tables.state()
      const obstacle = row?.isProven ? undefined : await this.#obstacle(tables, txid, state)
      if (obstacle !== undefined) return obstacle
      if (txidTimeMs(txid) < state.watermarkMs) return 'forgotten'
      return row === undefined ? 'undecided' : 'aborted'
    })
  }

  read(txid: Txid): Promise<DecisionRow | undefined> {
    return this.#store.transact((tables) => tables.read(txid))
  }

  /**
   * Writes an abort row even where no abort may be presumed, before an operator rolls a branch back.
   *
   * @returns `committed` or `undecided` if a commit row prevented that
   */
  async fence(txid: Txid): Promise<Verdict> {
    const row = await this.#store.transact((tables) => tables.lock(txid))
    return row === 'abort' ? 'aborted' : ROWS[row]
  }

  /** An operator confirms that the tables lost no commit when their history changed. */
  trustHistory(): Promise<void> {
    return this.#store.transact(async (tables) => tables.adoptClaims((await tables.state()).history))
  }

  /** Why these tables may not presume that the transaction aborted. */
  async #obstacle(tables: DecisionTables, txid: Txid, { history }: StoreState): Promise<Verdict | undefined> {
    const [issuer, madeMs] = [issuerOf(txid), txidTimeMs(txid)]
    const claims = issuer === undefined ? [] : await tables.claimsOf(issuer)
    const claim = claims.find(({ fromMs, beforeMs }) => fromMs <= madeMs && madeMs < beforeMs)
    if (claim === undefined) return 'foreign'
    const isIntact = this.#isFailoverSynchronous
      ? claim.history.tables === history.tables
      : isSame(claim.history, history)
    return isIntact ? undefined : 'otherHistory'
  }

  /**
   * The abort row may have replaced a commit row that the clean-up deleted. The watermark rises before such a deletion, so it is read
   * after the row, in a new transaction.
   */
  async #unlessForgotten(txid: Txid, before: StoreState): Promise<Verdict> {
    const after = await this.#store.transact((tables) => tables.state())
    if (after.server !== before.server || !isSame(after.history, before.history)) return 'undecided'
    return txidTimeMs(txid) < after.watermarkMs ? 'forgotten' : 'aborted'
  }
}

const ROWS = { commit: 'committed', locked: 'undecided' } as const satisfies Record<string, Verdict>

export function isSame(a: History, b: History): boolean {
  return a.tables === b.tables && a.timeline === b.timeline
}
