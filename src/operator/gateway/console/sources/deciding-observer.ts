import { BRANCHES_MAX, type Clock, listSome, parseGid, type Txid, toError } from '../../../../base/index.ts'
import type { DecisionRow } from '../../../../databases/sql/index.ts'
import type { UrlDatabase } from '../../../../workflows/sql-tables/index.ts'
import {
  type Decider,
  DecisionRows,
  type Deployment,
  type DeploymentAnswer,
  decisionReaderOf,
  type OperatorVerdict,
  PERIOD_MS,
} from '../../../direct-databases/index.ts'
import type { Sample } from '../model/charts.ts'
import type { Unread } from './application-databases.ts'
import { HISTORY_MS } from './fleet-history.ts'
import { SharedRead } from './shared-read.ts'

/** A row, with the name of its deciding database. */
export interface FoundRow extends DecisionRow {
  readonly decider: string
}

/** The newest rows of the deciding databases that answer. */
export interface FoundRows {
  readonly rows: readonly FoundRow[]
  readonly unread: readonly Unread[]
}

/** What the databases say about one transaction. */
export interface StoredTransaction {
  readonly verdict: OperatorVerdict
  readonly commitRow: FoundRow | undefined
  readonly prepared: DeploymentAnswer
}

const BRANCHES_LISTED_MAX = 200
const ROWS_LISTED_MAX = 50
/** A commit row is counted in the period in which its transaction began, so the latest periods are counted again. */
const RECOUNTED_MS = 60_000

/** Reads transactions from the deciding databases and the other databases of their application. */
export class DecidingObserver {
  /** The names of the deciding databases. */
  readonly name: string
  readonly inDoubt: SharedRead<DeploymentAnswer & { readonly atMs: number }>
  readonly recent: SharedRead<FoundRows>
  readonly aborted: SharedRead<FoundRows>
  readonly commits: SharedRead<readonly Sample[]>
  readonly #deployment: Deployment
  /** By deciding database. */
  readonly #rows: ReadonlyMap<string, DecisionRows>
  readonly #clock: Clock
  readonly #commits = new Map<number, number>()
  #countedMs = 0
  #oldest: readonly Sample[] = []

  /** @param connectionTo a deciding database, unless that is MongoDB */
  constructor(deployment: Deployment, connectionTo: (name: string) => UrlDatabase | undefined, clock: Clock) {
    const { deciders, table } = deployment
    const rowsOf = ({ name, database, store }: Decider) =>
      new DecisionRows(decisionReaderOf(database, connectionTo(name)), store, table)
    this.name = listSome(deciders.all.map(({ name }) => name))
    // A survey is slow while a database hangs, and then an operator needs it most.
    this.inDoubt = new SharedRead(clock, () => this.#survey(), 500, 3_000)
    this.recent = new SharedRead(clock, () => this.#newest(false))
    this.aborted = new SharedRead(clock, () => this.#newest(true))
    this.commits = new SharedRead(clock, () => this.#countCommits(), PERIOD_MS / 2)
    this.#deployment = deployment
    this.#rows = new Map(deciders.all.map((each) => [each.name, rowsOf(each)]))
    this.#clock = clock
  }

  /** The age of the oldest branch in doubt at each survey. The databases keep no history of it. */
  get oldest(): readonly Sample[] {
    return this.#oldest
  }

  async transaction(txid: Txid): Promise<StoredTransaction | Error> {
    const deployment = this.#deployment
    try {
      // The branches first: a branch that has ended since then has its row.
      const prepared = await deployment.list(BRANCHES_MAX, txid)
      const { verdict } = await deployment.outcome('peek', txid, parseGid(prepared.branches[0]?.gid ?? '')?.cluster)
      const found = verdict === 'committed' ? await deployment.deciders.findCommit(txid) : undefined
      return { prepared, verdict, commitRow: found && { ...found.row, decider: found.decider.name } }
    } catch (thrown) {
      return toError(thrown)
    }
  }

  close(): Promise<void> {
    return this.#deployment.close()
  }

  async #newest(onlyAborted: boolean): Promise<FoundRows> {
    const unread: Unread[] = []
    const reads = [...this.#rows].map(async ([name, rows]) => {
      const found = await rows
        .newest(onlyAborted, ROWS_LISTED_MAX)
        .catch((thrown) => void unread.push({ name, error: toError(thrown).message }))
      return found?.map((row) => ({ ...row, decider: name })) ?? []
    })
    const rows = (await Promise.all(reads)).flat().sort((a, b) => (a.txid < b.txid ? 1 : -1))
    if (unread.length === this.#rows.size) throw new Error(unread[0]!.error)
    // An operator's abort row may be in several databases.
    return { rows: rows.filter(({ txid }, at) => txid !== rows[at - 1]?.txid).slice(0, ROWS_LISTED_MAX), unread }
  }

  async #survey(): Promise<DeploymentAnswer & { readonly atMs: number }> {
    const answer = await this.#deployment.list(BRANCHES_LISTED_MAX)
    const atMs = this.#clock.wallMs()
    const isComplete = answer.resources.every(({ error }) => error === undefined)
    const sample: Sample = [atMs, null, null, null, null, answer.branches[0]?.ageMs ?? (isComplete ? 0 : null)]
    this.#oldest = [...this.#oldest.filter(([endMs]) => endMs > atMs - HISTORY_MS), sample]
    return { ...answer, atMs }
  }

  /** Commits a second, from the oldest commit row of the last hour on. */
  async #countCommits(): Promise<readonly Sample[]> {
    const nowMs = Math.floor(this.#clock.wallMs())
    const fromMs = Math.max(nowMs - HISTORY_MS, this.#countedMs - RECOUNTED_MS)
    const counts = new Map<number, number>()
    for (const own of await Promise.all([...this.#rows.values()].map((rows) => rows.commitsByPeriod(fromMs))))
      for (const [startMs, count] of own) counts.set(startMs, count + (counts.get(startMs) ?? 0))
    this.#countedMs = nowMs
    for (const [startMs, count] of counts) this.#commits.set(startMs, count)
    for (const startMs of this.#commits.keys()) if (startMs < nowMs - HISTORY_MS) this.#commits.delete(startMs)
    const samples: Sample[] = []
    const firstMs = Math.min(...this.#commits.keys(), nowMs - (nowMs % PERIOD_MS) - 15 * PERIOD_MS)
    for (let startMs = firstMs; startMs + PERIOD_MS <= nowMs; startMs += PERIOD_MS) {
      const perSecond = (this.#commits.get(startMs) ?? 0) / (PERIOD_MS / 1_000)
      samples.push([startMs + PERIOD_MS, perSecond, null, null, null, null])
    }
    return samples
  }
}
