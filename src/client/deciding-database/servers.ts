import type { ClusterId } from '../../base/index.ts'
import {
  type AnyResource,
  type ListOptions,
  once,
  type PreparedBranch,
  type ServerIdentity,
  type SettleResult,
} from '../../databases/sql/index.ts'
import type { Searchable } from '../outcomes.ts'
import { isDecidingCluster } from './clusters.ts'
import type { DecidingSettings } from './options.ts'

type Database = AnyResource<unknown>
type Identified = ServerIdentity & { readonly of: Database }

/** A listed branch, and the way to its database. */
export interface LocatedBranch extends PreparedBranch {
  /** The name of the database. */
  readonly resource: string
  readonly end: (verb: 'commit' | 'abort') => Promise<SettleResult>
  /** In a service: whether the transaction's commit row lists the branch. Undefined if there is none now. */
  readonly isListed?: () => Promise<boolean | undefined>
}

const WHOLE_SERVER = { isWholeServer: true }
/** Work in every database of a server that has more than this many proceeds a few at a time, and closes its connections. */
const DATABASES_AT_ONCE = 8

/** The databases of `resources` that are on one server. One of them lists the prepared branches of all. */
export class Server {
  #members: readonly Database[]
  readonly #onSplit: (other: Database) => void

  constructor(members: readonly Database[], onSplit: (other: Database) => void) {
    this.#members = members
    this.#onSplit = onSplit
  }

  /** The first one lists. */
  get members(): readonly Database[] {
    return this.#members
  }

  /** Resolves when `members` is known to be right. Until it has succeeded once, it connects to each, one at a time. */
  readonly check = once(async (): Promise<void> => {
    const isCrowded = this.#members.length > DATABASES_AT_ONCE
    if (this.#members.length === 1) return
    const identify = async (of: Database): Promise<Identified> => ({ ...(await of.server!.identify()), of })
    const first = await this.#through(identify)
    for (const other of this.#members.filter((each) => each !== first.of)) {
      // A pooler may lead each database of its address to another server, now or later.
      const found = first.isDirect ? await identify(other).catch(() => undefined) : undefined
      if (found !== undefined && isCrowded) await other.server!.closeSession()
      if (found?.run === first.run && [first, found].every(isAsConfigured)) continue
      if (first.isDirect && (await identify(first.of)).run !== first.run) throw new Error('its server has restarted')
      this.#members = this.#members.filter((each) => each !== other)
      this.#onSplit(other)
    }
  })

  /** The branches of every cluster, and the database that listed them. */
  async list(
    options?: ListOptions,
  ): Promise<{ readonly branches: readonly PreparedBranch[]; readonly through: Database }> {
    // A failure is reported by the listing itself.
    if (this.#members.length > 1) this.check().catch(() => {})
    return this.#through(async (through) => {
      return { branches: await through.inDoubt.list(undefined, { ...options, ...WHOLE_SERVER }), through }
    })
  }

  /** Includes at least the branches of `clusters`. See `PreparedBranches.listOnPrimary`. */
  async listOnPrimary(clusters: readonly ClusterId[]): Promise<readonly PreparedBranch[] | undefined> {
    await this.check()
    return this.#through(async ({ inDoubt, server }) => {
      const list = (cluster?: ClusterId) => inDoubt.listOnPrimary?.(cluster, { isDurable: true, ...WHOLE_SERVER })
      // An application's own resource needs a cluster.
      if (server !== undefined) return list()
      const listings = await Promise.all(clusters.map(list))
      return listings.includes(undefined) ? undefined : listings.flatMap((each) => each ?? [])
    })
  }

  /** A database may have been dropped, or refuse connections. Then the next one takes over. */
  async #through<T>(work: (database: Database) => Promise<T>): Promise<T> {
    const database = this.#members[0]!
    try {
      return await work(database)
    } catch (error) {
      if (this.#members[0] === database) this.#members = [...this.#members.slice(1), database]
      if (this.#members.length === 1 || (error as { retryable?: unknown }).retryable !== false) throw error
      return work(this.#members[0]!)
    }
  }
}

/** A pool that an ORM lends its connections to has a configuration which it does not use. */
function isAsConfigured({ database, of }: Identified): boolean {
  return database === of.server!.target!.database
}

/** Groups the databases by server. */
export class Servers {
  /** Grows when a database turns out to be elsewhere than its address suggests. */
  readonly all: Server[] = []
  onAdded: ((server: Server) => void) | undefined
  readonly #settings: Pick<DecidingSettings, 'resources' | 'tenants'>
  readonly #byName = new Map<string, Server>()

  constructor(settings: Pick<DecidingSettings, 'resources' | 'tenants'>) {
    this.#settings = settings
    const keyOf = (database: Database): unknown => {
      const target = database.server?.target
      return target === undefined ? database : JSON.stringify([database.kind, target.address, target.user])
    }
    for (const members of Map.groupBy(settings.resources, keyOf).values()) this.#add(members)
  }

  /** The server of a database in `resources`. */
  of(name: string): Server | undefined {
    return this.#byName.get(name)
  }

  /** The branches on a server that deciding databases decide, in the databases that this process can open. */
  async locate(server: Server): Promise<readonly LocatedBranch[]> {
    const withHelpers = new Set<string | undefined>()
    const { branches, through } = await server.list({ onAbandonedHelper: (name) => withHelpers.add(name) })
    for (const name of withHelpers) {
      const member =
        name === undefined ? through : server.members.find((each) => each.server?.target?.database === name)
      await member?.inDoubt.retireHelpers?.().catch(() => {})
    }
    return branches.flatMap((branch) => {
      const found = isDecidingCluster(branch.cluster) && this.#wayTo(branch, server, through)
      return found ? { ...branch, ...found } : []
    })
  }

  /** One for each server, to search them all. Each lists the branches of every cluster. */
  get searchable(): readonly Searchable[] {
    return this.all.map((server) => {
      const { members } = server
      const list = async (): Promise<readonly PreparedBranch[]> => {
        await server.check()
        const parts = new Set(members.map(({ name }) => this.of(name)!))
        return (await Promise.all([...parts].map((part) => part.list()))).flatMap(({ branches }) => branches)
      }
      return { name: members[0]!.name, inDoubt: { list } }
    })
  }

  /** Calls `work` for groups of `databases`, one after the other, so that their witness rows need few connections at a time. */
  async inBatches(databases: readonly Database[], work: (batch: readonly Database[]) => Promise<unknown>) {
    const isCrowded = ({ name, inDoubt }: Database): boolean =>
      inDoubt.witnesses !== undefined && this.of(name)!.members.length > DATABASES_AT_ONCE
    await work(databases.filter((each) => !isCrowded(each)))
    const crowded = databases.filter(isCrowded)
    while (crowded.length > 0) {
      const batch = crowded.splice(0, DATABASES_AT_ONCE / 2)
      await work(batch)
      await Promise.all(batch.map(({ server }) => server?.closeSession()))
    }
  }

  #add(members: readonly Database[]): void {
    const server = new Server(members, (other) => this.#add([other]))
    for (const { name } of members) this.#byName.set(name, server)
    this.all.push(server)
    this.onAdded?.(server)
  }

  #wayTo(branch: PreparedBranch, server: Server, through: Database): Omit<LocatedBranch, keyof PreparedBranch> | false {
    const { resources, tenants } = this.#settings
    const { database: name } = branch
    const isIn = ({ server }: Database): boolean =>
      server?.target?.database === name && server?.target?.address === through.server?.target?.address
    const member = name === undefined ? through : server.members.find(isIn)
    if (member !== undefined) return { resource: member.name, end: (verb) => member.inDoubt[verb](branch) }
    const host = tenants?.servers.find((each) => server.members.includes(each))
    if (tenants === undefined || host === undefined || name === undefined || resources.some(isIn)) return false
    return { resource: name, end: (verb) => tenants.visit(name, host, ({ inDoubt }) => inDoubt[verb](branch)) }
  }
}
