import { BRANCHES_MAX, type Clock, type Txid, toError } from '../../../../base/index.ts'
import type { Verdict } from '../../../../client/index.ts'
import type { DecisionRow } from '../../../../databases/sql/index.ts'
import type { UrlDatabase } from '../../../../workflows/sql-tables/index.ts'
import {
  DecisionRows,
  type Deployment,
  type DeploymentAnswer,
  PERIOD_MS,
  sqlDecisionReader,
} from '../../../direct-databases/index.ts'
import type { Sample } from '../model/charts.ts'
import { HISTORY_MS } from './fleet-history.ts'
import { SharedRead } from './shared-read.ts'

/** What the databases say about one transaction. */
export interface StoredTransaction {
  readonly verdict: Verdict
  readonly row: DecisionRow | undefined
  readonly prepared: DeploymentAnswer
}

const BRANCHES_LISTED_MAX = 200
const ROWS_LISTED_MAX = 50
/** A commit row is counted in the period in which its transaction began, so the latest periods are counted again. */
const RECOUNTED_MS = 60_000

/** Reads transactions from a deciding database and the other databases of its application. */
export class DecidingObserver {
  /** The deciding database's name. */
  readonly name: string
  readonly inDoubt: SharedRead<DeploymentAnswer & { readonly atMs: number }>
  readonly recent: SharedRead<readonly DecisionRow[]>
  readonly aborted: SharedRead<readonly DecisionRow[]>
  readonly commits: SharedRead<readonly Sample[]>
  readonly #deployment: Deployment
  readonly #rows: DecisionRows
  readonly #clock: Clock
  readonly #commits = new Map<number, number>()
  #countedMs = 0
  #oldest: readonly Sample[] = []

  /** @param connection to the deciding database, unless that is MongoDB */
  constructor(deployment: Deployment, connection: UrlDatabase | undefined, clock: Clock) {
    const { deciding, store, table } = deployment
    const rows = new DecisionRows(deciding.kind === 'mongodb' ? deciding : sqlDecisionReader(connection!), store, table)
    this.name = deciding.name
    // A survey is slow while a database hangs, and then an operator needs it most.
    this.inDoubt = new SharedRead(clock, () => this.#survey(), 500, 3_000)
    this.recent = new SharedRead(clock, () => rows.newest(false, ROWS_LISTED_MAX))
    this.aborted = new SharedRead(clock, () => rows.newest(true, ROWS_LISTED_MAX))
    this.commits = new SharedRead(clock, () => this.#countCommits(), PERIOD_MS / 2)
    this.#deployment = deployment
    this.#rows = rows
    this.#clock = clock
  }

  /** The age of the oldest branch in doubt at each survey. The databases keep no history of it. */
  get oldest(): readonly Sample[] {
    return this.#oldest
  }

  async transaction(txid: Txid): Promise<StoredTransaction | Error> {
    const { decisions } = this.#deployment
    try {
      // The branches first: a branch that has ended since then has its row.
      const prepared = await this.#deployment.list(BRANCHES_MAX, txid)
      return { prepared, verdict: await decisions.peek(txid), row: await decisions.read(txid) }
    } catch (thrown) {
      return toError(thrown)
    }
  }

  close(): Promise<void> {
    return this.#deployment.close()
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
    const counts = await this.#rows.commitsByPeriod(Math.max(nowMs - HISTORY_MS, this.#countedMs - RECOUNTED_MS))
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
