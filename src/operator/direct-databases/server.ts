import { systemClock, waitAtMost, withinTime } from '../../base/index.ts'
import { resourceFromUrl } from '../../databases/from-url.ts'
import type { OperatedMongodb } from '../../databases/mongodb/index.ts'
import { type Resource, ResourceUnavailableError } from '../../databases/sql/index.ts'
import { openDatabaseUrl, withTimeLimit } from '../../workflows/sql-tables/index.ts'
import { addressOf, databaseNameOf, isMongodbUrl, type NamedUrl } from './named-urls.ts'
import { OpenDatabases } from './open-databases.ts'

/** How many databases of one server are open at a time. Each has at most two connections. */
export const OPEN_MAX = 8
/** So that a dropped database does not hide its server. */
const ENTRANCES_TRIED_MAX = 3

const TENANTS = {
  postgres: `SELECT datname::text FROM pg_catalog.pg_database
    WHERE datallowconn AND NOT datistemplate AND has_database_privilege(oid, 'CONNECT') ORDER BY 1`,
  mysql: `SELECT schema_name FROM information_schema.schemata
    WHERE schema_name NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys') ORDER BY 1`,
} as const

export interface ServerOptions {
  /** Whether the databases that were not named belong to the application too. */
  readonly tenants: boolean
  /** The table of witness rows in each database, if it is not the default one. */
  readonly witness?: string | undefined
  /** How long to wait for each answer. */
  readonly waitMs: number
}

/** A database of the command line, or a tenant. */
export interface Database {
  /** A tenant is named `host:port/database`, because two servers may have tenants with the same name. */
  readonly name: string
  /** For a tenant, that of a named database on its server. */
  readonly url: string
  /** The server's name for it, if it is a tenant. */
  readonly tenant?: string
  readonly isDeciding: boolean
  readonly server: Server
}

export type OpenDatabase = Resource<unknown> | OperatedMongodb

/** The databases at one address. They connect on demand, a few at a time. */
export class Server {
  readonly address: string
  readonly kind: OpenDatabase['kind']
  /** The named databases. */
  readonly members: readonly Database[]
  readonly hasTenants: boolean
  readonly #options: ServerOptions
  readonly #open: OpenDatabases<Database, OpenDatabase>
  /** By the server's names for them. Tenants are added when they are first met. */
  readonly #databases: Map<string, Database>

  /** @param urls of one server */
  constructor(urls: readonly NamedUrl[], options: ServerOptions) {
    const { url } = urls[0]!
    this.address = addressOf(url)
    this.kind = isMongodbUrl(url) ? 'mongodb' : url.startsWith('postgres') ? 'postgres' : 'mysql'
    this.members = urls.map(({ name, url, isDeciding }) => ({ name, url, isDeciding, server: this }))
    this.hasTenants = options.tenants && this.kind !== 'mongodb'
    this.#options = options
    this.#databases = new Map(
      this.kind === 'mongodb' ? [] : this.members.map((each) => [databaseNameOf(each.url), each]),
    )
    this.#open = new OpenDatabases({
      max: OPEN_MAX,
      open: (database: Database) => this.#openDatabase(database),
      close: ({ inDoubt }) => inDoubt.close(),
      waitMs: options.waitMs,
      clock: systemClock,
    })
  }

  /** Whether it may have more databases than can be open at a time. Then it is listed and reported as a whole. */
  get isLarge(): boolean {
    return this.hasTenants || this.members.length > OPEN_MAX
  }

  /** Opens a database for `work`, which must limit its own time. */
  use<T>(database: Database, work: (open: OpenDatabase) => Promise<T>): Promise<T> {
    return this.#open.use(database, work)
  }

  /** The same for one question. Its time limit begins when the database is open. */
  ask<T>(database: Database, question: (open: OpenDatabase) => Promise<T>): Promise<T> {
    const { waitMs } = this.#options
    const late = (): Error => new ResourceUnavailableError(database.name, `no answer within ${waitMs} ms`)
    return this.use(database, (open) => withinTime(systemClock, waitMs, question(open), late))
  }

  /**
   * The database that the server calls `name`, unless the operator has not asked for it.
   *
   * @param entrance lends its URL to a tenant
   */
  find(name: string, entrance: Database): Database | undefined {
    if (this.hasTenants && !this.#databases.has(name)) {
      const tenant = {
        name: `${this.address}/${name}`,
        url: entrance.url,
        tenant: name,
        isDeciding: false,
        server: this,
      }
      this.#databases.set(name, tenant)
    }
    return this.#databases.get(name)
  }

  /** The named databases that together see the whole server: one, or all if a pooler may lead each to another server. */
  async entrances(): Promise<readonly Database[]> {
    if (this.members.length === 1) return this.members
    const candidates = this.members.toSorted((a, b) => Number(b.isDeciding) - Number(a.isDeciding))
    for (let at = 0; ; at++) {
      try {
        const { isDirect } = await this.ask(candidates[at]!, ({ server }) => server!.identify())
        return isDirect ? [candidates[at]!] : this.members
      } catch (error) {
        const isLast = at + 1 === Math.min(candidates.length, ENTRANCES_TRIED_MAX)
        if (isLast || (error as { retryable?: unknown }).retryable !== false) throw error
      }
    }
  }

  /** The other databases that the user may connect to, if the operator has asked for them. */
  async tenants(): Promise<readonly Database[]> {
    if (!this.hasTenants) return []
    const found = new Set<Database>()
    for (const entrance of await this.entrances())
      for (const name of await this.#catalogOf(entrance)) found.add(this.find(name, entrance)!)
    return [...found].filter(({ tenant }) => tenant !== undefined)
  }

  close(): Promise<void> {
    return this.#open.close()
  }

  async #catalogOf({ url }: Database): Promise<readonly string[]> {
    const { waitMs } = this.#options
    const opened = await openDatabaseUrl(url)
    try {
      const { rows } = await withTimeLimit(opened, waitMs).send(TENANTS[opened.kind])
      return rows.map(([name]) => String(name))
    } finally {
      await waitAtMost(systemClock, waitMs, opened.close())
    }
  }

  async #openDatabase({ name, url, tenant }: Database): Promise<OpenDatabase> {
    const { witness = true, waitMs } = this.#options
    if (this.kind !== 'mongodb') return resourceFromUrl(url, { name, witness, database: tenant })
    const { mongodbFromUrl } = await import('../../databases/mongodb/index.ts')
    // Less than `waitMs`, so that the driver's error, which has the cause, comes first.
    return mongodbFromUrl(url, name, Math.ceil(waitMs * 0.8))
  }
}
