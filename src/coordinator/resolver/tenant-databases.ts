import { type ClusterId, type Gid, makeGid, toError } from '../../base/index.ts'
import {
  type AnyResource,
  type BranchIdentity,
  type BranchInDoubt,
  type Evidence,
  type InDoubtReport,
  NOTHING_BLOCKED,
  type PreparedBranch,
  type PreparedBranches,
  type Resource,
  ResourceMisconfiguredError,
  ResourceUnavailableError,
  type SettleResult,
} from '../../databases/sql/index.ts'
import { tenantsName } from '../../protocol/index.ts'

export interface TenantServer {
  /** The configured database through which the server is listed. */
  readonly server: Resource<unknown>
  /** Whether a database of the server is configured too, and so has its own scanner. */
  readonly isConfigured: (database: string) => boolean
  /** Opens a database of the server for the duration of `work`. */
  readonly visit: <T>(database: string, work: (tenant: AnyResource<unknown>) => Promise<T>) => Promise<T>
}

type TenantBranch = PreparedBranch & { readonly database: string }

/** A report opens at most this number of tenants, and only for branches that running transactions have not ended at once. */
const INSPECTED_MAX = 4
const INSPECTED_FROM_MS = 1_000
/** The number of branches whose tenant a report names. */
const NAMED_MAX = 20

/** One resource for all tenants of each server that needs one; see `tenantsName`. */
export function tenantDatabases(servers: readonly TenantServer[]): readonly Resource<unknown>[] {
  return servers.flatMap((parts): Resource<unknown> | [] => {
    const name = tenantsName(parts.server)
    if (name === parts.server.name) return []
    const inDoubt = new TenantBranches(name, parts)
    return {
      name,
      kind: parts.server.kind,
      inDoubt,
      inspection: { inDoubt: (cluster) => inDoubt.inspect(cluster), examine: async () => [] },
      check: async () => [],
      begin: () => Promise.reject(new ResourceMisconfiguredError(name, 'only applications open branches in tenants.')),
    }
  })
}

/**
 * The prepared branches in the other databases of a PostgreSQL server. Listing them and finding out how they ended takes no connection
 * to a tenant, because `pg_prepared_xacts` and the commit log cover the whole server.
 */
class TenantBranches implements PreparedBranches {
  readonly #name: string
  readonly #parts: TenantServer

  constructor(name: string, parts: TenantServer) {
    this.#name = name
    this.#parts = parts
  }

  async list(cluster?: ClusterId): Promise<readonly TenantBranch[]> {
    const isOfTenant = (branch: PreparedBranch): branch is TenantBranch =>
      branch.database !== undefined && !this.#parts.isConfigured(branch.database)
    return (await this.#listServer(cluster)).filter(isOfTenant)
  }

  commit(identity: BranchIdentity): Promise<SettleResult> {
    return this.#end(identity, 'commit')
  }

  abort(identity: BranchIdentity): Promise<SettleResult> {
    return this.#end(identity, 'abort')
  }

  /** An application may open a configured database as a tenant. `list` omits its branches, but they must not count as ended. */
  async evidence(identity: BranchIdentity, token: string | undefined): Promise<Evidence> {
    if ((await this.#find(identity)) !== undefined)
      throw new ResourceUnavailableError(this.#name, `${gidOf(identity)} is still prepared in another resource`)
    return this.#parts.server.inDoubt.evidence(identity, token)
  }

  /** Under coordinators, tenants write no witness rows. */
  async forgetEvidence(): Promise<void> {}

  async close(): Promise<void> {}

  async inspect(cluster: ClusterId | undefined): Promise<InDoubtReport> {
    const listed = (await this.list()).toSorted((a, b) => b.ageMs! - a.ageMs!)
    const old = new Set(listed.filter(({ ageMs }) => ageMs! >= INSPECTED_FROM_MS).map(({ database }) => database))
    const reports = [...old].slice(0, INSPECTED_MAX).map((database) =>
      // The resolver reports a tenant that can't be opened.
      this.#parts.visit(database, ({ inspection }) => inspection!.inDoubt(cluster)).catch(() => undefined),
    )
    const inspected = new Map<Gid, BranchInDoubt>()
    for (const report of await Promise.all(reports))
      for (const branch of report?.branches.concat(report.otherClusters ?? []) ?? []) inspected.set(branch.gid, branch)
    const unknown = { ...NOTHING_BLOCKED, owner: undefined, vacuum: undefined }
    const all = listed.map((branch) => ({ ...unknown, ...branch, ...inspected.get(branch.gid) }))
    const notes = listed.slice(0, NAMED_MAX).map(({ gid, database }) => {
      const limit = inspected.has(gid) ? '' : '; what it blocks there is not known'
      return `${gid} is in the tenant ${JSON.stringify(database)}${limit}`
    })
    return {
      branches: all.filter((each) => each.cluster === cluster),
      otherClusters: all.filter((each) => each.cluster !== cluster),
      unattributed: NOTHING_BLOCKED,
      foreign: { here: 0, elsewhere: 0 },
      slots: undefined,
      notes,
    }
  }

  /** The resolver passes a listed branch, and an operator only its identity. */
  async #end(identity: BranchIdentity & Partial<PreparedBranch>, verb: 'commit' | 'abort'): Promise<SettleResult> {
    const branch = identity.database === undefined ? await this.#find(identity) : identity
    if (branch === undefined) return { kind: 'unknownGid' }
    const { database } = branch
    if (database === undefined) return this.#parts.server.inDoubt[verb](identity)
    try {
      return await this.#parts.visit(database, ({ inDoubt }) => inDoubt[verb](identity))
    } catch (cause) {
      // Not ResourceUnavailableError: the resolver would take the whole server for down, and neglect its other tenants.
      const what = `${gidOf(identity)} can't be ended in the tenant ${JSON.stringify(database)} (${toError(cause).message}). A tenant must accept connections until its branches have ended.`
      throw new ResourceMisconfiguredError(this.#name, what, { cause })
    }
  }

  async #find(identity: BranchIdentity): Promise<PreparedBranch | undefined> {
    const gid = gidOf(identity)
    return (await this.#listServer(identity.cluster)).find((each) => each.gid === gid)
  }

  #listServer(cluster: ClusterId | undefined): Promise<readonly PreparedBranch[]> {
    return this.#parts.server.inDoubt.list(cluster, { isWholeServer: true })
  }
}

function gidOf({ cluster, txid, branch }: BranchIdentity): Gid {
  return makeGid(cluster, txid, branch)
}
