import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { Concordat, Tenants } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'

export interface TenantSetup {
  readonly kind: 'postgres' | 'mysql'
  readonly port: number
  readonly user: string
  readonly decider: { readonly coordinators: readonly string[] } | { readonly data: string }
  readonly hasServers?: false
}

type Database = Resource<unknown> & { query(sql: string): Promise<unknown>; readonly pool: { end(): Promise<unknown> } }

export function openDatabase(setup: Omit<TenantSetup, 'decider'>, database: string, name = database): Database {
  const place = { host: '127.0.0.1', port: setup.port, user: setup.user, database }
  if (setup.kind === 'mysql') return mysql(mysql2.createPool({ ...place, connectionLimit: 2 }), { name })
  const pool = new pg.Pool({ ...place, max: 2 }).on('error', () => {})
  return postgres(pool, { name })
}

/** An application with a database for each tenant, on the server of `eu`. */
export async function tenantApplication(setup: TenantSetup) {
  const eu = openDatabase(setup, setup.kind === 'mysql' ? 'app' : 'postgres', 'eu')
  const servers = setup.hasServers === false ? [] : [eu]
  const tenants = new Tenants({ servers, connectionsMax: 20, open: (name) => openDatabase(setup, name) })
  const common = { timeoutMs: 120_000 }
  const concordat =
    'data' in setup.decider
      ? await Concordat.embedded({ ...common, ...setup.decider, resources: [tenants] })
      : new Concordat({ ...common, ...setup.decider })
  const run = (name: string, sql: string) => tenants.use(name, (database) => database.query(sql))
  return {
    concordat,
    run,
    /** Adds 1 to the balance of each tenant, atomically. */
    credit: (names: readonly string[]) =>
      concordat.transaction(async ({ txid }) => {
        for (const name of names) await run(name, 'update accounts set balance = balance + 1')
        return txid
      }),
    async [Symbol.asyncDispose]() {
      await concordat.close()
      await tenants.close()
      await eu.pool.end()
    },
  }
}
