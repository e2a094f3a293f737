import { ConfigError, systemClock, type Txid, toError, withinTime } from '../../base/index.ts'
import { DECIDING_CLUSTER, DEFAULT_DECISION_TABLE, Decisions, type Verdict } from '../../client/index.ts'
import { withCommittedSiblings } from '../../coordinator/admin/index.ts'
import type { InDoubtBranch, InDoubtResource } from '../../coordinator/admin-api/index.ts'
import { resourceFromUrl } from '../../databases/from-url.ts'
import type { OperatedMongodb } from '../../databases/mongodb/index.ts'
import {
  type AnyResource,
  type DecisionStore,
  type Resource,
  ResourceUnavailableError,
  tableOptions,
} from '../../databases/sql/index.ts'
import { type Knowledge, untilOrphanMs } from '../../protocol/index.ts'
import { DirectDatabases } from './direct-databases.ts'
import { isMongodbUrl, type NamedUrl, readNamedUrls } from './named-urls.ts'

export interface DeploymentOptions {
  /** `NAME=URL` or `URL`, like each of `resources`. */
  readonly decideIn: string
  readonly resources: readonly string[]
  readonly table: string | undefined
  /** The table of witness rows in each database, if it is not the default one. */
  readonly witness?: string | undefined
  readonly synchronousFailover: boolean
  /** How long to wait for each answer. */
  readonly waitMs: number
}

/** A prepared branch. It is `guarded` if the tables can't be relied on for it. */
export interface DeploymentBranch extends InDoubtBranch {
  /** `unavailable`: the decision tables could not be read. */
  readonly verdict: Verdict | 'unavailable'
  /** For how long a guarded branch may still belong to a running transaction that these tables know nothing of. */
  readonly mayRunMs: number
}

export interface DeploymentAnswer {
  /** The oldest first. */
  readonly branches: readonly DeploymentBranch[]
  readonly branchCount: number
  readonly resources: readonly InDoubtResource[]
  /** The names of databases that applications use, and that were not given. */
  readonly notGiven: readonly string[]
  /** Why the decision tables could not be read. */
  readonly tablesError: string | undefined
}

const CLAIMS_READ_MAX = 10_000
const IF_MISSING = 'Check --decide-in and --table. An application with a single database has no such tables'

/** The databases of an application that uses `decideIn`, as an operator reaches them. */
export class Deployment {
  readonly deciding: Resource<unknown> | OperatedMongodb
  readonly others: readonly Resource<unknown>[]
  readonly options: DeploymentOptions
  readonly table: string
  /** Never creates the tables. */
  readonly store: DecisionStore
  readonly decisions: Decisions
  readonly databases: DirectDatabases

  private constructor(
    deciding: Deployment['deciding'],
    others: readonly Resource<unknown>[],
    table: string,
    options: DeploymentOptions,
  ) {
    this.deciding = deciding
    this.others = others
    this.options = options
    this.table = table
    this.store = storeOf(this.deciding, table, options.waitMs)
    this.decisions = new Decisions(this.store, options.synchronousFailover)
    // The deciding database is last, because it rarely owns a branch that several databases of a MySQL server list.
    this.databases = new DirectDatabases([...others, this.deciding], options.waitMs)
  }

  /** Connections are opened on first use. @throws ConfigError, InvalidOptionsError, DriverMissingError */
  static async open(options: DeploymentOptions): Promise<Deployment> {
    const table = tableOptions(DEFAULT_DECISION_TABLE).table(options.table, '--table')
    const [first, ...rest] = readNamedUrls(options.decideIn, options.resources)
    const openSql = ({ name, url }: NamedUrl) => resourceFromUrl(url, { name, witness: options.witness ?? true })
    const deciding = isMongodbUrl(first!.url) ? await openMongodb(first!, options.waitMs) : await openSql(first!)
    return new Deployment(deciding, await Promise.all(rest.map(openSql)), table, options)
  }

  /** @param cluster from a gid. @throws ConfigError if it is a fleet's */
  assertOwn(cluster: string | undefined): void {
    if (cluster === undefined || cluster === DECIDING_CLUSTER) return
    throw new ConfigError(`this gid belongs to the fleet "${cluster}"; ask its coordinators instead of --decide-in`)
  }

  /** The prepared branches with what the tables say about them. Changes nothing, and reports what it can't read. */
  async list(limit: number, only?: Txid): Promise<DeploymentAnswer> {
    const listing = await this.databases.listCluster(DECIDING_CLUSTER)
    const all = listing.branches.filter(({ txid }) => only === undefined || txid === only)
    // Witness rows are read before the tables, because a commit row is visible before them.
    const evidence = { resources: [this.deciding, ...this.others], clock: systemClock }
    const listed = await withCommittedSiblings(all.slice(0, limit), evidence, this.options.waitMs)
    const verdicts = new Map<Txid, Verdict>()
    let notGiven: readonly string[] = []
    let tablesError: string | undefined
    try {
      const { given, used } = await this.names()
      notGiven = used.filter((name) => !given.includes(name))
      for (const { txid } of listed) if (!verdicts.has(txid)) verdicts.set(txid, await this.decisions.peek(txid))
    } catch (thrown) {
      tablesError = toError(thrown).message
    }
    const branches = listed.map((each) => withVerdict(each, verdicts.get(each.txid) ?? 'unavailable'))
    return { branches, branchCount: all.length, resources: listing.resources, notGiven, tablesError }
  }

  /** The names of the given databases, and of those that applications use. A claim begins with the deciding database's. */
  async names(): Promise<{ readonly given: readonly string[]; readonly used: readonly string[] }> {
    const claims = await this.store.transact((tables) =>
      tables.endedClaims(undefined, Number.MAX_SAFE_INTEGER, CLAIMS_READ_MAX),
    )
    const given = [this.deciding, ...this.others].map(({ name }) => name)
    return {
      given: [...new Set([...given, ...claims.flatMap(({ others }) => others.slice(0, 1))])],
      used: [...new Set(claims.flatMap(({ others }) => others))].sort(),
    }
  }

  close(): Promise<void> {
    return this.databases.close()
  }
}

async function openMongodb({ name, url }: NamedUrl, waitMs: number): Promise<OperatedMongodb> {
  const { mongodbFromUrl } = await import('../../databases/mongodb/index.ts')
  // Less than `waitMs`, so that the driver's error, which has the cause, comes first.
  return mongodbFromUrl(url, name, Math.ceil(waitMs * 0.8))
}

function withVerdict({ orphan: _, ...branch }: InDoubtBranch, verdict: DeploymentBranch['verdict']): DeploymentBranch {
  const { txid, ageMs, committedSiblings = [] } = branch
  const isContradicted = verdict !== 'committed' && committedSiblings.length > 0
  const guarded = isContradicted || verdict === 'foreign' || verdict === 'otherHistory' || verdict === 'unavailable'
  const nowMs = systemClock.wallMs()
  const mayRunMs = guarded ? untilOrphanMs({ txid, preparedMs: ageMs, nowMs, startedMs: nowMs }) : 0
  return { ...branch, verdict, decision: knowledgeOf(verdict), guarded, mayRunMs }
}

function knowledgeOf(verdict: DeploymentBranch['verdict']): Knowledge {
  if (verdict === 'aborted') return { kind: verdict, reason: 'presumed', participant: undefined }
  return { kind: verdict === 'committed' || verdict === 'forgotten' ? verdict : 'unknown' }
}

/** The database's store, with a time limit for each transaction. */
function storeOf(database: AnyResource<unknown>, table: string, waitMs: number): DecisionStore {
  const store = database.decisionStore!({ table, create: false, ifMissing: IF_MISSING })
  const late = (): Error => new ResourceUnavailableError(database.name, `no answer within ${waitMs} ms`)
  return {
    schema: store.schema,
    insertCommitRow: (branch, row) => store.insertCommitRow(branch, row),
    transact: (work) => withinTime(systemClock, waitMs, store.transact(work), late),
  }
}
