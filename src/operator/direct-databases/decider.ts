import type { ClusterId } from '../../base/index.ts'
import {
  callerClusterOf,
  clusterIn,
  DECIDING_CLUSTER,
  Decisions,
  END_OF_TIME_MS,
  namedClusterOf,
  placesIn,
} from '../../client/index.ts'
import type { DecisionStore, History } from '../../databases/sql/index.ts'
import type { Database, OpenDatabase } from './server.ts'

/** What the tables of a deciding database tell about the applications that use them. */
export interface Usage {
  /** The applications' names for their databases. */
  readonly names: readonly string[]
  /** Those for this database, of applications with a single `decideIn`. Empty if it has no claims of theirs. */
  readonly aliases: readonly string[]
  /** Whether the application that claimed last has a list of deciding databases. */
  readonly isInList: boolean
  /** Its newest claim of a list is under another name. So the name or the URL is wrong, or it is an unused copy of a shard. */
  readonly isMisnamed: boolean
  readonly hasTenants: boolean
}

const CLAIMS_READ_MAX = 10_000
/** Enough to notice tenants. */
const ROWS_READ_MAX = 100
const IF_MISSING = 'Check --decide-in and --table. An application with a single database has no such tables'

/** One deciding database, as an operator reaches it. */
export class Decider {
  readonly name: string
  readonly database: Database
  /** Has a time limit for each transaction, and never creates the tables. */
  readonly store: Pick<DecisionStore, 'transact'>
  /** The decisions of applications with a single `decideIn`. */
  readonly single: Decisions
  /** Those of applications with a list. Both are in the same tables. */
  readonly named: Decisions
  /** Undefined until `identify` has succeeded. */
  history: History | undefined

  constructor(database: Database, table: string, synchronousFailover: boolean) {
    const stores = new WeakMap<OpenDatabase, DecisionStore>()
    const storeOf = (open: OpenDatabase): DecisionStore =>
      stores.getOrInsertComputed(open, () => open.decisionStore!({ table, create: false, ifMissing: IF_MISSING }))
    this.name = database.name
    this.database = database
    this.store = { transact: (work) => database.server.ask(database, (open) => storeOf(open).transact(work)) }
    this.single = new Decisions(this.store, synchronousFailover)
    this.named = new Decisions(this.store, synchronousFailover, namedClusterOf(database.name))
  }

  /** Reads the id of the tables, on which the clusters of joined calls depend. */
  async identify(): Promise<void> {
    this.history = (await this.store.transact((tables) => tables.state())).history
  }

  /** The cluster of some transactions, and that of their joined calls if it is known. */
  clustersOf({ cluster }: Decisions): readonly ClusterId[] {
    return this.history === undefined ? [cluster] : [cluster, callerClusterOf(cluster, this.history)]
  }

  decisionsOf(cluster: ClusterId): Decisions | undefined {
    return [this.single, this.named].find((decisions) => this.clustersOf(decisions).includes(cluster))
  }

  async usage(): Promise<Usage> {
    const { stored, rows } = await this.store.transact(async (tables) => ({
      stored: await tables.endedClaims(undefined, Number.MAX_SAFE_INTEGER, CLAIMS_READ_MAX),
      rows: await tables.commitRows(undefined, END_OF_TIME_MS, ROWS_READ_MAX),
    }))
    // A claim without names only records a search for damage.
    const claims = stored.filter(({ others }) => others.length > 0).sort((a, b) => a.beforeMs - b.beforeMs)
    const clusters = claims.map(({ others }) => clusterIn(others))
    const entries = new Set(claims.flatMap(({ others }) => others))
    return {
      names: placesIn([...entries]).map(({ resource }) => resource),
      // With a single `decideIn`, a claim begins with that database.
      aliases: [...new Set(claims.flatMap(({ others }, at) => (clusters[at] === DECIDING_CLUSTER ? others[0]! : [])))],
      isInList: (clusters.at(-1) ?? DECIDING_CLUSTER) !== DECIDING_CLUSTER,
      isMisnamed: (clusters.findLast((each) => each !== DECIDING_CLUSTER) ?? this.named.cluster) !== this.named.cluster,
      hasTenants: rows.some(({ others }) => placesIn(others).some(({ tenant }) => tenant !== undefined)),
    }
  }
}
