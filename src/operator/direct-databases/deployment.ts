import {
  BRANCHES_MAX,
  type BranchId,
  type ClusterId,
  ConfigError,
  type Gid,
  makeGid,
  parseGid,
  systemClock,
  type Txid,
  toError,
} from '../../base/index.ts'
import {
  DECIDING_CLUSTER,
  DEFAULT_DECISION_TABLE,
  isCallerCluster,
  isDecidingCluster,
  RemoteService,
} from '../../client/index.ts'
import { withCommittedSiblings } from '../../coordinator/admin/index.ts'
import { tableOptions } from '../../databases/sql/index.ts'
import type { Decision } from '../../protocol/index.ts'
import { Decider } from './decider.ts'
import { Deciders, type OperatorVerdict, type Usages } from './deciders.ts'
import { confirmEnd, endIn } from './direct-databases.ts'
import { type DeploymentBranch, judgeBranches } from './judged-branches.ts'
import { groupByServer, type NamedUrl } from './named-urls.ts'
import { type Database, Server, type ServerOptions } from './server.ts'
import { type ListedBranch, type ListedResource, type Listing, listServers } from './server-listing.ts'
import { endInService } from './services.ts'

export interface DeploymentOptions extends ServerOptions {
  readonly urls: readonly NamedUrl[]
  readonly table: string | undefined
  readonly synchronousFailover: boolean
  /** Called during work in every database, if there are many. */
  readonly onProgress?: ((task: string, done: number, total: number) => void) | undefined
}

export interface DeploymentAnswer {
  /** The oldest first. */
  readonly branches: readonly DeploymentBranch[]
  readonly branchCount: number
  readonly resources: readonly ListedResource[]
  /** The names of databases and services that applications use, and that were not given. */
  readonly notGiven: readonly string[]
  /** Whether applications use tenants, and the operator has not asked for them. */
  readonly omitsTenants: boolean
  /** Why some decision tables could not be read. */
  readonly tablesError: string | undefined
  /** The deciding databases that have those tables. */
  readonly unreadDeciders: readonly string[]
}

export interface AllDatabases {
  /** The named ones and the tenants. */
  readonly databases: readonly Database[]
  /** The servers whose tenants could not be listed. */
  readonly failures: ReadonlyMap<Server, Error>
}

export interface DeploymentOutcome {
  readonly verdict: OperatorVerdict
  /** The name of the database that has answered. */
  readonly decider: string | undefined
  /** False if any of several databases may decide the transaction. Then none was asked to abort it. */
  readonly isLocated: boolean
}

/** Where to look for witness rows that prove a commit. */
type EvidenceScope = 'nowhere' | 'named' | 'all'

/** Each database has its own time limit, and the wait for its turn has none. */
const SEARCH_MS_MAX = 86_400_000

/** The databases and services of an application that uses `decideIn`, as an operator reaches them. */
export class Deployment {
  readonly servers: readonly Server[]
  /** The named databases, in the order of `options.urls`. */
  readonly databases: readonly Database[]
  readonly services: readonly RemoteService[]
  readonly deciders: Deciders
  readonly options: DeploymentOptions
  readonly table: string
  /** Of the branches of the last listing. */
  #homes: ReadonlyMap<Gid, Database | RemoteService> = new Map()

  private constructor(options: DeploymentOptions) {
    const { synchronousFailover, waitMs: timeoutMs } = options
    const urls = options.urls.filter(({ service }) => service === undefined)
    const ordered = urls.toSorted((a, b) => Number(a.isDeciding) - Number(b.isDeciding))
    this.options = options
    this.table = tableOptions(DEFAULT_DECISION_TABLE).table(options.table, '--table')
    this.servers = groupByServer(ordered).map((own) => new Server(own, options))
    const byName = new Map(this.servers.flatMap(({ members }) => members.map((each) => [each.name, each])))
    this.databases = urls.map(({ name }) => byName.get(name)!)
    this.services = options.urls.flatMap(({ service }) =>
      service ? new RemoteService({ ...service, timeoutMs }, systemClock) : [],
    )
    const deciding = this.databases.filter(({ isDeciding }) => isDeciding)
    this.deciders = new Deciders(deciding.map((each) => new Decider(each, this.table, synchronousFailover)))
  }

  /** Connections are opened on first use. @throws ConfigError, InvalidOptionsError, DriverMissingError */
  static async open(options: DeploymentOptions): Promise<Deployment> {
    const deployment = new Deployment(options)
    await Promise.all(deployment.servers.map((server) => server.use(server.members[0]!, async () => {})))
    return deployment
  }

  get isLarge(): boolean {
    return this.servers.some(({ isLarge }) => isLarge)
  }

  /** @param cluster from a gid. @throws ConfigError if it is a fleet's */
  ownCluster(cluster: string | undefined): ClusterId | undefined {
    if (cluster === undefined || isDecidingCluster(cluster) || isCallerCluster(cluster))
      return cluster as ClusterId | undefined
    throw new ConfigError(`this gid belongs to the fleet "${cluster}"; ask its coordinators instead of --decide-in`)
  }

  /** The prepared branches with what the tables say about them. Changes nothing, and reports what it can't read. */
  list(limit: number, only?: Txid): Promise<DeploymentAnswer> {
    return this.#list(limit, only, this.isLarge ? 'nowhere' : 'named')
  }

  /** The same before a transaction is settled. Tenants are searched for evidence only if the tables can't decide it. */
  async examine(txid: Txid): Promise<DeploymentAnswer> {
    const answer = await this.list(BRANCHES_MAX, txid)
    const has = (...verdicts: DeploymentBranch['verdict'][]): boolean =>
      answer.branches.some(({ verdict }) => verdicts.includes(verdict))
    if (!this.isLarge) return answer
    if (has('foreign', 'otherHistory')) return this.#list(BRANCHES_MAX, txid, 'all')
    return has('undecided', 'aborted', 'forgotten') ? this.#list(BRANCHES_MAX, txid, 'named') : answer
  }

  /**
   * Only the database that decides a transaction may presume its abort. In a list, only a gid tells which one that is.
   *
   * @param cluster from a gid
   * @param branch from a gid. The verdict is then `stray` if the commit left that joined call out
   * @throws the error of a database that may have the decision
   */
  async outcome(
    question: 'peek' | 'inquire',
    txid: Txid,
    cluster?: ClusterId,
    branch?: BranchId,
  ): Promise<DeploymentOutcome> {
    const isOfCall = cluster !== undefined && isCallerCluster(cluster)
    const [error] = isOfCall ? await this.deciders.identify() : []
    if (error !== undefined && this.deciders.of(cluster!).length === 0) throw error
    // Without a gid this finds a commit row or a proven abort row of any cluster, and presumes no abort for a list.
    const { verdict, decider } = await this.deciders.ask(question, { cluster: cluster ?? DECIDING_CLUSTER, txid })
    if (isOfCall && branch !== undefined)
      return {
        verdict: await this.deciders.inService({ verdict, decider }, { cluster, txid, branch }),
        decider: decider?.name,
        isLocated: true,
      }
    if (cluster !== undefined || verdict !== 'foreign' || !(await this.deciders.isOfList(txid)))
      return { verdict, decider: verdict === 'foreign' ? undefined : decider?.name, isLocated: true }
    const found = (await listServers(this)).branches.find(({ branch }) => branch.txid === txid)
    if (found !== undefined) return this.outcome(question, txid, found.cluster)
    return { verdict: 'undecided', decider: undefined, isLocated: false }
  }

  /** Ends a branch of the last listing. @throws SettleBusyError, SettleNotPreparedError, SettleUnfinishedError */
  settle(branch: DeploymentBranch, action: Decision): Promise<void> {
    const database = this.#homes.get(branch.gid)!
    if (database instanceof RemoteService) return confirmEnd(branch, endInService(database, branch.gid, action))
    return confirmEnd(
      branch,
      database.server.ask(database, ({ inDoubt }) => endIn(inDoubt, branch, action)),
    )
  }

  /** Never rejects. */
  async withTenants(): Promise<AllDatabases> {
    const failures = new Map<Server, Error>()
    const tenantsOf = (server: Server) => server.tenants().catch((thrown) => void failures.set(server, toError(thrown)))
    const tenants = await Promise.all(this.servers.map(tenantsOf))
    return { databases: [...this.databases, ...tenants.flatMap((each) => each ?? [])], failures }
  }

  /** Reports the progress of work in `total` databases. Call the result when some are done. */
  progress(task: string, total: number): (count?: number) => void {
    const onProgress = this.isLarge ? this.options.onProgress : undefined
    let done = 0
    onProgress?.(task, done, total)
    return (count = 1) => {
      done += count
      onProgress?.(task, done, total)
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.servers, ...this.services].map((each) => each.close()))
  }

  async #list(limit: number, only: Txid | undefined, scope: EvidenceScope): Promise<DeploymentAnswer> {
    const [listing, usages] = await Promise.all([listServers(this), this.deciders.usages()])
    this.#homes = new Map(listing.branches.map(({ branch, database }) => [branch.gid, database]))
    const all = listing.branches.map(({ branch }) => branch).filter(({ txid }) => only === undefined || txid === only)
    // Witness rows are read before the decisions, because a commit row is visible before them.
    const listed = await this.#withEvidence(all.slice(0, limit), listing, scope)
    const { branches, errors } = await judgeBranches(listed, this.deciders, usages)
    const unread = this.deciders.all.filter((each) => usages.get(each) instanceof Error)
    const messages = [...unread.map((each) => usages.get(each) as Error), ...errors].map(({ message }) =>
      message.trimEnd(),
    )
    return {
      branches,
      branchCount: all.length,
      resources: listing.resources,
      ...this.omissions(usages),
      tablesError: messages.length === 0 ? undefined : messages.join('\n'),
      unreadDeciders: (errors.length > 0 && unread.length === 0 ? this.deciders.all : unread).map(({ name }) => name),
    }
  }

  /** What applications use, and the operator has left out. @param alsoUsed further names of databases */
  omissions(usages: Usages, alsoUsed: readonly string[] = []): Pick<DeploymentAnswer, 'notGiven' | 'omitsTenants'> {
    const read = [...usages.values()].flatMap((usage) => (usage instanceof Error ? [] : usage))
    const given = new Set([...this.options.urls.map(({ name }) => name), ...read.flatMap(({ aliases }) => aliases)])
    const used = new Set([...read.flatMap(({ names }) => names), ...alsoUsed])
    return {
      notGiven: [...used].filter((name) => !given.has(name)).sort(),
      omitsTenants: !this.options.tenants && read.some(({ hasTenants }) => hasTenants),
    }
  }

  async #withEvidence(
    listed: readonly ListedBranch[],
    { unread }: Listing,
    scope: EvidenceScope,
  ): Promise<readonly ListedBranch[]> {
    if (scope === 'nowhere' || listed.length === 0) return listed
    const { databases, failures } =
      scope === 'all' ? await this.withTenants() : { databases: this.databases, failures: [] }
    const readable = databases.filter((each) => !unread.has(each))
    const advance = this.progress('Searching for witness rows', readable.length)
    const inAllClusters = (gid: Gid): readonly Gid[] => {
      const { cluster, txid, branch } = parseGid(gid)!
      return this.deciders.related(cluster).map((each) => makeGid(each, txid, branch))
    }
    const searched = readable.map((database) => {
      const witnessed = (gids: readonly Gid[]) =>
        database.server
          .ask(database, async ({ inDoubt }) => inDoubt.witnessed?.(gids.flatMap(inAllClusters)) ?? [])
          .finally(advance)
      return { name: database.name, inDoubt: { witnessed } }
    })
    const unreadNames = [...unread].map(({ name, server }) => (server.isLarge ? server.address : name))
    const skipped = [...new Set([...unreadNames, ...[...failures].map(([{ address }]) => address)])]
    const resources = [
      ...searched,
      ...skipped.map((name) => ({ name, inDoubt: { witnessed: () => Promise.reject() } })),
    ]
    return withCommittedSiblings(
      listed,
      { resources, clock: systemClock },
      this.isLarge ? SEARCH_MS_MAX : this.options.waitMs,
    )
  }
}
