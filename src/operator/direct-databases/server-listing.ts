import { type ClusterId, systemClock, toError } from '../../base/index.ts'
import { isCallerCluster, isDecidingCluster, RemoteService } from '../../client/index.ts'
import type { InDoubtBranch, InDoubtResource } from '../../coordinator/admin-api/index.ts'
import { reportOf } from '../../coordinator/participants/index.ts'
import type { InDoubtReport, InspectionScope } from '../../databases/sql/index.ts'
import type { Deciders } from './deciders.ts'
import { resourceView, toView } from './direct-databases.ts'
import { type Database, OPEN_MAX, type Server } from './server.ts'
import { inspectService } from './services.ts'

export interface ListedBranch extends InDoubtBranch {
  /** The address of its server, or the name of its service. */
  readonly server: string
  /** The server's name for its database, if that is a tenant. XA does not tell the database. */
  readonly tenant?: string
  readonly isInService?: true
}

/** A named database, or a whole server under its address. */
export interface ListedResource extends InDoubtResource {
  readonly server: string
  /** Only for a whole server. */
  readonly databases?: { readonly named: number; readonly tenants: boolean }
}

export interface LocatedBranch {
  readonly branch: ListedBranch
  readonly cluster: ClusterId
  /** Where it can be ended. */
  readonly database: Database | RemoteService
}

export interface Listing {
  /** The oldest first. */
  readonly branches: readonly LocatedBranch[]
  /** Those of one server are adjacent. */
  readonly resources: readonly ListedResource[]
  /** The named databases that could not be read. */
  readonly unread: ReadonlySet<Database>
}

interface ListingParts {
  readonly servers: readonly Server[]
  readonly services: readonly RemoteService[]
  readonly deciders: Deciders
  progress(task: string, total: number): () => void
}

interface Report {
  readonly database: Database
  readonly report: InDoubtReport
  readonly error: string | undefined
}

/** The prepared branches that deciding databases decide, however young. Opens no tenant. Never rejects. */
export async function listServers(parts: ListingParts): Promise<Listing> {
  const { servers, services, deciders } = parts
  const [reports, ofServices] = await Promise.all([
    Promise.all(servers.map((server) => reportsOf(server, parts))),
    deciders.identify().then(() => Promise.all(services.map((each) => listService(each, deciders)))),
  ])
  const found = new Map<string, LocatedBranch>()
  // A MySQL server lists its branches in each of its databases, and a deciding one is the least likely to own them.
  const ordered = reports.flat().sort((a, b) => Number(a.database.isDeciding) - Number(b.database.isDeciding))
  // A pooler may have other names for the databases than their server, so a branch's own database has the first word.
  const located = [true, false].flatMap((isOwn) => ordered.flatMap((each) => locate(each, isOwn)))
  for (const each of [...ofServices.flatMap(({ branches }) => branches), ...located])
    if (!found.has(each.branch.gid)) found.set(each.branch.gid, each)
  const branches = [...found.values()].sort((a, b) => b.branch.ageMs - a.branch.ageMs)
  const unread = reports.flatMap((own, at) =>
    own.flatMap(({ database, error }) =>
      error === undefined ? [] : own.length === 1 ? servers[at]!.members : database,
    ),
  )
  const resources = [
    ...reports.flatMap((own) => describe(own, branches)),
    ...ofServices.map(({ resource }) => resource),
  ]
  return { branches, resources, unread: new Set(unread) }
}

/** A service does not tell what its branches block. */
async function listService(service: RemoteService, deciders: Deciders) {
  const { name } = service
  const found = await inspectService(service, deciders.clusters).catch(toError)
  const blind = deciders.areIdentified ? undefined : 'its branches can’t be found without the decision tables'
  const [report, error] = found instanceof Error ? [reportOf([]), found.message] : [found, blind]
  const branches = report.branches.map((each): LocatedBranch => {
    const view = toView(name, each, systemClock.wallMs())
    return {
      branch: { ...view, server: name, isListed: false, isInService: true },
      cluster: each.cluster,
      database: service,
    }
  })
  return { branches, resource: { ...resourceView(service, report, error, branches.length), server: name } }
}

async function reportsOf(server: Server, parts: ListingParts): Promise<readonly Report[]> {
  try {
    const asked = server.isLarge ? await server.entrances() : server.members
    const advance = asked.length > OPEN_MAX ? parts.progress(`Listing ${server.address}`, asked.length) : undefined
    return await Promise.all(asked.map((each) => inspect(each).finally(advance)))
  } catch (thrown) {
    return [failed(server.members[0]!, thrown)]
  }
}

/** A standby counts as unreadable, because it may lack branches. */
async function inspect(database: Database): Promise<Report> {
  const { server } = database
  const scope: InspectionScope = {
    isWholeServer: server.isLarge,
    selects: ({ cluster, database: name }) =>
      (isDecidingCluster(cluster) || isCallerCluster(cluster)) && homeOf(name, database) !== undefined,
  }
  try {
    const report = await server.ask(database, async ({ inDoubt, inspection }) => {
      if ((await inDoubt.listOnPrimary?.(undefined)) === undefined)
        throw new Error('it is a standby or a read-only replica; use the URL of the primary')
      return inspection!.inDoubt(undefined, scope)
    })
    return { database, report, error: undefined }
  } catch (thrown) {
    return failed(database, thrown)
  }
}

function failed(database: Database, thrown: unknown): Report {
  return { database, report: reportOf([]), error: toError(thrown).message }
}

function homeOf(name: string | undefined, entrance: Database): Database | undefined {
  return name === undefined ? entrance : entrance.server.find(name, entrance)
}

/** @param isOwn the branches in the report's own database, or those in others */
function locate({ database: entrance, report }: Report, isOwn: boolean): readonly LocatedBranch[] {
  const { address, kind, isLarge } = entrance.server
  const nowMs = systemClock.wallMs()
  const branches = report.branches.filter(({ database }) => (database === undefined) === isOwn)
  return branches.map(({ database: name, ...listed }) => {
    const database = homeOf(name, entrance)!
    const { tenant } = database
    const view = toView(isLarge && kind === 'mysql' ? address : database.name, listed, nowMs)
    return {
      branch: { ...view, server: address, ...(tenant !== undefined && { tenant }) },
      cluster: listed.cluster,
      database,
    }
  })
}

/** @param reports of one server */
function describe(reports: readonly Report[], branches: readonly LocatedBranch[]): readonly ListedResource[] {
  const { server } = reports[0]!.database
  const { address, kind, members, hasTenants } = server
  const count = (isIn: (database: Database) => boolean): number =>
    branches.filter(({ database }) => !(database instanceof RemoteService) && isIn(database)).length
  const view = (name: string, { report, error }: Report, inDoubt: number): ListedResource => {
    const { elsewhere } = report.foreign
    const hint = `other databases of its server have ${elsewhere} prepared transactions; add --tenants if they belong to this application`
    const notes = elsewhere === 0 || hasTenants ? report.notes : [...report.notes, hint]
    return { ...resourceView({ name, kind }, { ...report, notes }, error, inDoubt), server: address }
  }
  if (!server.isLarge)
    return reports.map((each) =>
      view(
        each.database.name,
        each,
        count((database) => database === each.database),
      ),
    )
  const worst =
    reports.find(({ error }) => error !== undefined) ?? reports.find(({ report }) => report.refusal) ?? reports[0]!
  const inDoubt = count((database) => database.server === server)
  return [{ ...view(address, worst, inDoubt), databases: { named: members.length, tenants: hasTenants } }]
}
