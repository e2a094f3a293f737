import { type ClusterId, type IssuerId, issuerOf, RecentMap, type Txid, txidTimeMs } from '../../base/index.ts'
import type {
  BranchIdentity,
  DecisionRow,
  DecisionStore,
  DecisionTables,
  History,
  StoreState,
} from '../../databases/sql/index.ts'
import type { Claim } from '../../protocol/index.ts'
import { claimKeyOf, DECIDING_CLUSTER } from './clusters.ts'
import { placesIn, withCluster } from './row-names.ts'

/**
 * What the decision tables say about a transaction. Only the first two allow a prepared branch to be ended.
 *
 * - `forgotten`: it has no commit row, and is below the watermark. It may have been committed; see rule 5.
 * - `undecided`: it is running, or (without presumed abort) has no row.
 * - `foreign`: it was not claimed in these tables. They are a copy, were restored, or belong to another application. Also see rule 5.
 * - `otherHistory`: it was claimed before a failover or a restore, which may have lost its commit row.
 */
export type Verdict = 'committed' | 'aborted' | 'forgotten' | 'undecided' | 'foreign' | 'otherHistory'

const KNOWN_COMMITS_MAX = 10_000

/**
 * The rules by which rows of the deciding database become outcomes (docs/internals/deciding-database.md).
 *
 * 1. P2: a txid has one row, because it is the primary key. Applications write commit rows; `inquire` and `fence` write abort rows.
 * 2. P5: `aborted` is answered only when an abort row is durable. It refuses the commit row of a process that had stalled.
 * 3. P9: a missing row means an abort only if the txid was claimed in these tables, in their present history.
 * 4. An abort row is **proven** if it was written under rule 3, or by the transaction's own process. It then holds in every history.
 * 5. A restore may bring back a branch whose commit row has been deleted, so no abort is presumed below the watermark. There a named
 *    cluster answers `foreign`, unless the abort row is known to have replaced no commit row. `DECIDING_CLUSTER` answers `forgotten`.
 */
export class Decisions {
  /** Of the branches that it answers for. */
  readonly cluster: ClusterId
  readonly #store: Pick<DecisionStore, 'transact'>
  readonly #isFailoverSynchronous: boolean
  readonly #knownCommits = new RecentMap<Txid, true>(KNOWN_COMMITS_MAX)

  constructor(store: Pick<DecisionStore, 'transact'>, isFailoverSynchronous: boolean, cluster = DECIDING_CLUSTER) {
    this.cluster = cluster
    this.#store = store
    this.#isFailoverSynchronous = isFailoverSynchronous
  }

  /**
   * Records a claim, unless the tables are not the expected ones.
   *
   * @param names the databases in which the issuer may prepare branches
   */
  claim(claim: Claim, names: readonly string[], isExpected: (state: StoreState) => boolean): Promise<StoreState> {
    const [issuer, others] = [claimKeyOf(this.cluster, claim.issuer), withCluster(names, this.cluster)]
    return this.#store.transact(async (tables) => {
      const state = await tables.state()
      if (!isExpected(state)) return state
      const { history } = state
      // After a gap the issuer has used another server, which owns the txids in between.
      const previous = (await tables.claimsOf(issuer)).find(
        (each) => each.fromMs <= claim.fromMs && each.beforeMs >= claim.fromMs && isSame(each.history, history),
      )
      const { beforeMs } = claim
      await tables.putClaim({ issuer, fromMs: previous?.fromMs ?? claim.fromMs, beforeMs, history, others })
      return state
    })
  }

  /** Whether the tables have a claim under this id. */
  async hasIssuer(issuer: IssuerId): Promise<boolean> {
    return (await this.#store.transact((tables) => tables.claimsOf(claimKeyOf(this.cluster, issuer)))).length > 0
  }

  /** This process has received the answer to the transaction's COMMIT, and knows its outcome even if a failover loses the row. */
  noteCommit(txid: Txid): void {
    this.#knownCommits.set(txid, true)
  }

  /**
   * Returns the transaction's outcome, and aborts it if it has none yet (presumed abort).
   *
   * @param isKnownAborted whether this process ran the transaction, and has proof that its deciding branch has not committed and never will
   */
  async inquire(txid: Txid, isKnownAborted = false): Promise<Verdict> {
    if (this.#knownCommits.has(txid)) return 'committed'
    if (this.cluster !== DECIDING_CLUSTER) return this.#inquireNamed(txid, isKnownAborted)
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

  /** The same for a branch in a service. That is prepared for as long as its caller's callback runs, so this first looks for a sign of it. */
  async inquireUnlessRunning(txid: Txid): Promise<Verdict> {
    return (await this.#store.transact(async (tables) => tables.isRunning?.(txid))) ? 'undecided' : this.inquire(txid)
  }

  /**
   * The same as `inquire`, but presumes no abort that `outcome()` would report.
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
      if (this.cluster !== DECIDING_CLUSTER && row?.isProven) return 'aborted'
      if (txidTimeMs(txid) < state.watermarkMs) return this.cluster === DECIDING_CLUSTER ? 'forgotten' : 'foreign'
      return row === undefined ? 'undecided' : 'aborted'
    })
  }

  /** Whether a transaction without a row was certainly decided elsewhere: it has no claim here, and the clean-up has not reached it. */
  isUnclaimed(txid: Txid): Promise<boolean> {
    return this.#store.transact(async (tables) => {
      const state = await tables.state()
      return txidTimeMs(txid) >= state.watermarkMs && (await this.#obstacle(tables, txid, state)) === 'foreign'
    })
  }

  read(txid: Txid): Promise<DecisionRow | undefined> {
    return this.#store.transact((tables) => tables.read(txid))
  }

  /** Whether the commit row lists this branch of a service; undefined without such a row. Two services may show the same branch. */
  async lists({ txid, branch }: Omit<BranchIdentity, 'cluster'>): Promise<boolean | undefined> {
    const row = await this.read(txid)
    return row?.isCommitted ? placesIn(row.others).some((place) => place.branch === branch) : undefined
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

  /** Rule 5. The watermark rises before a deletion, so one that has not passed the txid AFTER the abort row was written excludes it. */
  async #inquireNamed(txid: Txid, isKnownAborted: boolean): Promise<Verdict> {
    const first = await this.#store.transact(async (tables): Promise<Verdict | StoreState> => {
      const state = await tables.state()
      const found = await tables.read(txid)
      const isSettled = isKnownAborted || found?.isCommitted === true || found?.isProven === true
      const obstacle = isSettled ? undefined : await this.#obstacle(tables, txid, state)
      if (obstacle !== undefined) return obstacle
      const locked = await tables.lock(txid, isKnownAborted)
      if (locked !== 'abort') return ROWS[locked]
      if (found?.isCommitted === true) return 'foreign'
      return isSettled ? 'aborted' : state
    })
    if (typeof first === 'string') return first
    return this.#store.transact(async (tables) => {
      const now = await tables.state()
      if (now.server !== first.server || !isSame(now.history, first.history)) return 'undecided'
      if (txidTimeMs(txid) < now.watermarkMs) return 'foreign'
      const proven = await tables.lock(txid, true)
      return proven === 'abort' ? 'aborted' : ROWS[proven]
    })
  }

  /** Why these tables may not presume that the transaction aborted. */
  async #obstacle(tables: DecisionTables, txid: Txid, { history }: StoreState): Promise<Verdict | undefined> {
    const [issuer, madeMs] = [issuerOf(txid), txidTimeMs(txid)]
    const claims = issuer === undefined ? [] : await tables.claimsOf(claimKeyOf(this.cluster, issuer))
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

/**
 * Finds the database that decides a transaction of `DECIDING_CLUSTER`, whose branches don't name it. A shard that was copied from that
 * database has its claims too, so if several have the claim, none may presume an abort.
 *
 * @returns the database to inquire in, or why there is none
 * @throws the error of a database that may have the claim
 */
export async function holderOfClaim(all: readonly Decisions[], txid: Txid): Promise<Decisions | Verdict> {
  const peeks = all.map((decisions) => decisions.peek(txid))
  const committed = peeks.map(async (peek, at) => ((await peek) === 'committed' ? all[at]! : Promise.reject()))
  const holder = await Promise.any(committed).catch(() => undefined)
  if (holder !== undefined) return holder
  const verdicts = await Promise.all(peeks)
  const holders = all.filter((_, at) => verdicts[at] !== 'foreign')
  return holders.length > 1 ? 'otherHistory' : (holders[0] ?? 'foreign')
}

const ROWS = { commit: 'committed', locked: 'undecided' } as const satisfies Record<string, Verdict>

export function isSame(a: History, b: History): boolean {
  return a.tables === b.tables && a.timeline === b.timeline
}
