import { type ClusterId, type IssuerId, issuerOf, makeTxid, type Txid, toError, txidTimeMs } from '../../base/index.ts'
import type {
  DecisionRow,
  DecisionStore,
  DecisionTables,
  PreparedBranches,
  StoredClaim,
  WitnessEntry,
  WitnessRows,
} from '../../databases/sql/index.ts'
import { claimKeyOf } from './clusters.ts'
import { isSame } from './decisions.ts'
import { clusterIn } from './row-names.ts'

export const PAGE_ROWS = 1_000
/** The largest time that a txid can have. */
export const END_OF_TIME_MS = 2 ** 48 - 1

/**
 * How a database and the decision tables disagree about a transaction. The first two are proof of damage.
 *
 * - `branchLost`: the commit row promises a witness row. There is none, and the branch is not prepared.
 * - `decisionLost`: a prepared branch has committed, the tables know its process, and they have no commit row.
 * - `unwitnessed`: as `branchLost`, but no row was promised, or it may have been deleted.
 * - `foreign`: as `decisionLost`, but the process is unknown. It may belong to another application.
 * - `maybeAlone`: as `decisionLost`, but the branch may have been the only one, which needs no commit row.
 */
export type Mismatch = 'branchLost' | 'decisionLost' | 'unwitnessed' | 'foreign' | 'maybeAlone'

export function isDamage(mismatch: Mismatch): boolean {
  return mismatch === 'branchLost' || mismatch === 'decisionLost'
}

/** The result for one database. */
export interface Comparison {
  /** In the order of the txids. */
  readonly mismatches: Map<Txid, Mismatch>
  witnessRows: number
  commitRows: number
  /** Defined if the comparison is incomplete. */
  error?: Error
}

export interface ComparedDatabase {
  readonly name: string
  readonly inDoubt: Pick<PreparedBranches, 'confirmEnded' | 'listOnPrimary'> & {
    readonly witnesses?: Omit<WitnessRows, 'missing'> | undefined
  }
}

export interface ComparisonParts {
  readonly store: Pick<DecisionStore, 'transact'>
  /** Of the transactions to compare. */
  readonly cluster: ClusterId
  /** Each has `inDoubt.witnesses`. */
  readonly databases: readonly ComparedDatabase[]
  /** The name of the database that an entry of a commit row means. By default the entry itself. */
  readonly nameOf?: (entry: string) => string
  /** The times of the txids to compare. */
  readonly fromMs: number
  readonly beforeMs: number
  /** The databases in which to look for `unwitnessed` transactions. Where witness rows are off, that is every transaction. */
  readonly witnessing?: ReadonlySet<string>
  readonly isClosed?: () => boolean
}

/** The txids after one, up to and including another. */
type Span = readonly [after: Txid, last: Txid]

/**
 * Compares commit rows with witness rows, a page of commit rows at a time. Changes nothing.
 *
 * @throws the errors of the decision tables
 */
export async function compareWitnesses(parts: ComparisonParts): Promise<ReadonlyMap<string, Comparison>> {
  const { store, databases, fromMs, beforeMs, isClosed } = parts
  const comparers = databases.map((database) => new Comparer(parts, database))
  for (let after = firstTxidAt(fromMs - 1); comparers.some(({ isActive }) => isActive);) {
    if (isClosed?.() === true) throw new Error('the client has been closed')
    const rows = await store.transact((tables) => tables.commitRows(after, beforeMs, PAGE_ROWS))
    const span: Span = [after, rows[PAGE_ROWS - 1]?.txid ?? firstTxidAt(beforeMs)]
    await Promise.all(comparers.filter(({ isActive }) => isActive).map((each) => each.compare(span, rows)))
    if (rows.length < PAGE_ROWS) break
    after = span[1]
  }
  return new Map(comparers.map(({ result }, at) => [databases[at]!.name, result]))
}

export function firstTxidAt(timeMs: number): Txid {
  return makeTxid(Math.max(0, timeMs), new Uint8Array(10))
}

class Comparer {
  readonly result: Comparison = { mismatches: new Map(), witnessRows: 0, commitRows: 0 }
  isActive = true
  readonly #parts: ComparisonParts
  readonly #database: ComparedDatabase

  constructor(parts: ComparisonParts, database: ComparedDatabase) {
    this.#parts = parts
    this.#database = database
  }

  /** Transactions commit meanwhile, so a first reading only yields suspects. Never rejects. */
  async compare(span: Span, rows: readonly DecisionRow[]): Promise<void> {
    const { name } = this.#database
    const isWitnessing = this.#parts.witnessing?.has(name) === true
    const named = rows.filter(
      ({ others, witnessed }) =>
        this.#isIn(isWitnessing ? others : witnessed) && clusterIn(others) === this.#parts.cluster,
    )
    const committed = new Set(rows.map(({ txid }) => txid))
    const unwitnessed = new Map(named.map((row) => [row.txid, row]))
    const undecided: WitnessEntry[] = []
    try {
      this.result.commitRows += rows.length
      await this.#readWitnesses(span, (entry) => {
        this.result.witnessRows += 1
        unwitnessed.delete(entry.txid)
        if (entry.commit !== 'alone' && !committed.has(entry.txid)) undecided.push(entry)
      })
      if (this.isActive && unwitnessed.size > 0) await this.#confirmLostBranches(span, unwitnessed)
      for (let at = 0; at < undecided.length; at += PAGE_ROWS)
        await this.#confirmLostDecisions(undecided.slice(at, at + PAGE_ROWS))
    } catch (thrown) {
      this.result.error = toError(thrown)
      this.isActive = false
    }
  }

  /**
   * A commit row becomes visible after its branches are prepared. So a branch that a LATER listing lacks has ended, and a still later
   * reading on the same server finds its witness row, unless the horizon has passed it by then.
   */
  async #confirmLostBranches(span: Span, suspects: Map<Txid, DecisionRow>): Promise<void> {
    const { inDoubt } = this.#database
    const witnesses = inDoubt.witnesses!
    const run = await witnesses.serverRun()
    const prepared = await inDoubt.listOnPrimary?.(this.#parts.cluster)
    if (prepared === undefined) throw new Error('it is a standby or a read-only replica; connect to the primary')
    for (const { txid } of prepared) suspects.delete(txid)
    await this.#readWitnesses(span, ({ txid }) => suspects.delete(txid))
    if (suspects.size === 0) return
    await inDoubt.confirmEnded?.([...suspects.keys()].map((txid) => ({ cluster: this.#parts.cluster, txid })))
    const recordedMs = await witnesses.horizonMs(this.#parts.cluster)
    if ((await witnesses.serverRun()) !== run) throw new Error('it has restarted or failed over during the comparison')
    const { committed, watermarkMs } = await this.#parts.store.transact((tables) =>
      readAgain(tables, [...suspects.keys()]),
    )
    for (const { txid, witnessed } of suspects.values()) {
      // An earlier release records no horizon, and deletes the commit rows first.
      const isProven = this.#isIn(witnessed) && txidTimeMs(txid) >= (recordedMs ?? watermarkMs)
      if (committed.has(txid)) this.result.mismatches.set(txid, isProven ? 'branchLost' : 'unwitnessed')
    }
  }

  /** A witness row becomes visible after its commit row. So a LATER reading finds that, unless the watermark has passed it by then. */
  async #confirmLostDecisions(suspects: readonly WitnessEntry[]): Promise<void> {
    const { store, cluster } = this.#parts
    const { committed, watermarkMs, history } = await store.transact((tables) =>
      readAgain(
        tables,
        suspects.map(({ txid }) => txid),
      ),
    )
    const claimsByIssuer = new Map<IssuerId | undefined, readonly StoredClaim[]>([[undefined, []]])
    for (const { txid, commit } of suspects) {
      const [issuer, madeMs] = [issuerOf(txid), txidTimeMs(txid)]
      if (committed.has(txid) || madeMs < watermarkMs) continue
      const claims =
        claimsByIssuer.get(issuer) ?? (await store.transact((tables) => tables.claimsOf(claimKeyOf(cluster, issuer!))))
      claimsByIssuer.set(issuer, claims)
      // The claim of this txid may be lost too, so any claim of its issuer counts.
      if (commit === 'prepared') this.result.mismatches.set(txid, claims.length > 0 ? 'decisionLost' : 'foreign')
      else if (
        !claims.some((claim) => claim.fromMs <= madeMs && madeMs < claim.beforeMs && isSame(claim.history, history))
      )
        this.result.mismatches.set(txid, 'maybeAlone')
    }
  }

  #isIn(entries: readonly string[] = []): boolean {
    return entries.some((entry) => (this.#parts.nameOf?.(entry) ?? entry) === this.#database.name)
  }

  async #readWitnesses([first, last]: Span, visit: (entry: WitnessEntry) => void): Promise<void> {
    for (let after: Txid | undefined = first; after !== undefined;) {
      const page = await this.#database.inDoubt.witnesses!.page({
        cluster: this.#parts.cluster,
        after,
        last,
        limit: PAGE_ROWS,
      })
      if (page === undefined) this.isActive = false
      for (const entry of page ?? []) visit(entry)
      after = page?.[PAGE_ROWS - 1]?.txid
    }
  }
}

/** The commit rows from the first to the last of these txids, and then the state: the watermark rises before a deletion. */
async function readAgain(tables: DecisionTables, txids: readonly Txid[]) {
  const committed = new Set<Txid>()
  const beforeMs = txidTimeMs(txids.at(-1)!) + 1
  for (let after: Txid | undefined = firstTxidAt(txidTimeMs(txids[0]!) - 1); after !== undefined;) {
    const rows = await tables.commitRows(after, beforeMs, PAGE_ROWS)
    for (const { txid } of rows) committed.add(txid)
    after = rows[PAGE_ROWS - 1]?.txid
  }
  return { committed, ...(await tables.state()) }
}
