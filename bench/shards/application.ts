// The setup of a replica. It runs on several builds, so it loads the package from a folder, and imports only its entry points.
import { createRequire } from 'node:module'
import { join } from 'node:path'
import type * as client from '../../src/exports/concordat.ts'
import type * as mysqlAdapter from '../../src/exports/mysql.ts'
import type * as postgresAdapter from '../../src/exports/postgres.ts'
import { serverNameOf } from './transfers.ts'

export interface ApplicationOptions {
  /** A built clone or an installed package. */
  readonly folder: string
  /** The databases in `resources`, one on each server. */
  readonly urls: Readonly<Record<string, string>>
  readonly decideIn: string | readonly string[]
  /** Replaces the user in `urls`. */
  readonly user?: string
  /** Of the pools for `urls`. Default: the drivers' own. */
  readonly poolSize?: number
  readonly tenants?: { readonly connectionsMax: number; readonly idleMs?: number }
  readonly keepMs?: number
  readonly timeoutMs?: number
}

const TENANT_POOL_SIZE = 2

export type Database = ReturnType<typeof postgresAdapter.postgres> & { query(sql: string): Promise<unknown> }

export function openApplication(options: ApplicationOptions) {
  const { folder, urls, decideIn, user, poolSize = 10, keepMs, timeoutMs } = options
  const [loadDriver, load] = [createRequire(import.meta.url), createRequire(join(folder, 'package.json'))]
  const { Concordat, Tenants } = load('concordat') as typeof client

  const connect = (name: string, max: number, maxIdle = max): Database => {
    const url = new URL(urls[serverNameOf(name)]!)
    url.pathname = name
    url.username = user ?? url.username
    if (url.protocol === 'mysql:') {
      const pool = loadDriver('mysql2/promise').createPool({ uri: url.href, connectionLimit: max, maxIdle })
      return (load('concordat/mysql') as typeof mysqlAdapter).mysql(pool, { name }) as unknown as Database
    }
    const pool = new (loadDriver('pg').Pool)({ connectionString: url.href, max }).on('error', () => {})
    return (load('concordat/postgres') as typeof postgresAdapter).postgres(pool, { name }) as unknown as Database
  }

  // Unlike `pg`, mysql2 keeps every idle connection by default.
  const maxIdle = options.tenants === undefined ? poolSize : 1
  const shards = new Map(Object.keys(urls).map((name) => [name, connect(name, poolSize, maxIdle)]))
  /** Weak, so that it shows which of them Concordat still holds. */
  const opened = new Set<WeakRef<Database>>()
  const open = (name: string): Database => {
    const database = connect(name, TENANT_POOL_SIZE)
    opened.add(new WeakRef(database))
    return database
  }
  const tenants = options.tenants && new Tenants({ ...options.tenants, servers: [...shards.values()], open })
  const settings: client.DecidingDatabaseOptions = {
    decideIn: typeof decideIn === 'string' ? shards.get(decideIn)! : decideIn.map((name) => shards.get(name)!),
    resources: [...shards.values(), ...(tenants === undefined ? [] : [tenants])],
    create: true,
    ...(keepMs !== undefined && { keepMs }),
    ...(timeoutMs !== undefined && { timeoutMs }),
  }
  // Some scenarios have a short `keepMs`, so that the clean-up races with their transactions.
  const concordat = new Concordat(settings, undefined, { mayOutliveKeepMs: true })
  return {
    concordat,
    opened,
    /** Inside of a transaction. */
    database: (name: string): Database | Promise<Database> => shards.get(name) ?? tenants!.get(name),
  }
}
