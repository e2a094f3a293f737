import { chmodSync, chownSync, copyFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { expect, onTestFinished } from 'vitest'
import type { JoinedWorld } from '../../lab/contracts/joined-branch.contract.ts'
import { describeEach, needsOf } from '../../lab/support/base/tags.ts'
import type { VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import { pemFile } from '../../lab/support/certificates/index.ts'
import { programOf } from '../../scripts/lib/needs.ts'
import { type Clock, systemClock } from '../../src/base/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { BranchSession, Resource } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'

export const POSTGRES_DRIVERS = ['pg', 'pg.native', 'postgres.js'] as const
export const DRIVERS = [...POSTGRES_DRIVERS, 'MariaDB', 'MySQL'] as const
export type Driver = (typeof DRIVERS)[number]

export function isPostgres(driver: Driver): boolean {
  return driver !== 'MariaDB' && driver !== 'MySQL'
}

export function eachOf(drivers: readonly Driver[], ...tags: string[]) {
  return describeEach(drivers, (driver) => [...tags, ...(driver === 'pg.native' ? ['pg-native'] : needsOf(driver))])
}

export function nativePg(): typeof pg {
  return createRequire(join(programOf('pg-native'), 'package.json'))('pg').native
}

export function nativeOptions(url: string, hasTls: boolean): object {
  return { connectionString: url, nativeConnectionString: `${url}?sslmode=${hasTls ? 'require' : 'disable'}` }
}

/** Its limits of a second or more never expire, so a busy machine can't make the driver give up. */
export const patientClock: Clock = {
  ...systemClock,
  after: (delayMs, task) => systemClock.after(delayMs < 1_000 ? delayMs : 2 ** 30, task),
}

/** Skips to the next timer whenever the network has had a moment, until `work` has settled. */
export async function hurried<T>(clock: VirtualClock, work: Promise<T>): Promise<T> {
  const settled = Promise.allSettled([work])
  while ((await Promise.race([settled, setTimeout(25)])) === undefined) clock.fireNext()
  return work
}

type Rows = readonly Record<string, unknown>[]

export interface Database {
  readonly resource: Resource<unknown>
  /** A plain call. */
  query(sql: string): Promise<Rows>
  /** A statement with one parameter, written as `$1`, so that `pg` sends BEGIN together with it. */
  send(branch: BranchSession<unknown>, sql: string, value: number): Promise<unknown>
  /** The driver's own method, without a time limit. */
  end(): Promise<unknown>
}

export interface PoolOptions {
  readonly name?: string
  readonly max?: number
  readonly clock?: Clock
  readonly hasTls?: boolean
  readonly witness?: boolean
  /** Further options of the driver. */
  readonly own?: object
}

/** A pool that is closed at the end of the test. */
export function connect(driver: Driver, url: string, options: PoolOptions = {}): Database {
  const database = open(driver, url, options)
  let ending: Promise<unknown> | undefined
  const end = () => (ending ??= database.end())
  onTestFinished(async () => void (await end()))
  return { ...database, end }
}

/** A pool that the caller closes. */
export function open(driver: Driver, url: string, { max = 2, hasTls, own, ...rest }: PoolOptions): Database {
  const options = { name: 'shop', clock: patientClock, ...rest }
  const tls = hasTls && { ssl: { rejectUnauthorized: false } }
  if (driver === 'pg' || driver === 'pg.native') {
    const { Pool } = driver === 'pg' ? pg : nativePg()
    const address = driver === 'pg' ? { connectionString: url, ...tls } : nativeOptions(url, hasTls === true)
    const pool = new Pool({ ...address, max, ...own }).on('error', () => {})
    const resource = postgres(pool, options)
    return {
      resource,
      query: async (sql) => (await resource.query(sql)).rows,
      send: ({ session }, sql, value) => (session as pg.PoolClient).query(sql, [value]),
      end: () => pool.end(),
    }
  }
  if (isPostgres(driver)) {
    const pool = postgresJs(url, { max, onnotice: () => {}, backoff: () => 0, ...tls, ...own })
    const resource = postgres(pool, options)
    return {
      resource,
      query: async (sql) => resource.sql.unsafe(sql),
      send: async ({ session }, sql, value) => (session as postgresJs.Sql).unsafe(sql, [value]),
      end: () => pool.end(),
    }
  }
  const pool = mysql2.createPool({ uri: url, connectionLimit: max, ...tls, ...own })
  const resource = mysql(pool, options)
  return {
    resource,
    query: async (sql) => (await resource.query(sql))[0] as Rows,
    send: ({ session }, sql, value) => (session as mysql2.Connection).query(sql.replace('$1', '?'), [value]),
    end: () => pool.end().catch(() => {}),
  }
}

/** A database with only the table `seats`, which has the row 0. */
export interface Shop {
  readonly url: string
  readonly port: number
  /** For the test's own statements. */
  readonly admin: Database
  ids(): Promise<readonly unknown[]>
  /** The sessions of this database that wait for a row. */
  waiting(): Promise<number>
}

/** The servers of one test file. They accept TLS. */
export class Servers {
  readonly #servers = new LocalServers()
  readonly #started = new Map<Driver, Promise<LocalServer>>()
  #count = 0

  close(): Promise<void> {
    return this.#servers.close()
  }

  server(driver: Driver): Promise<LocalServer> {
    return this.#started.getOrInsertComputed(isPostgres(driver) ? 'pg' : driver, (kind) => this.#start(kind))
  }

  /** Replaces the previous one. */
  async shop(driver: Driver): Promise<Shop> {
    const kind = isPostgres(driver) ? 'pg' : driver
    const server = await this.server(kind)
    const name = kind === 'pg' ? 'shop' : `shop_${++this.#count}`
    if (kind !== 'pg') await connect(kind, server.url()).query(`CREATE DATABASE ${name}`)
    const admin = connect(kind, server.url(name), { max: 4 })
    if (kind === 'pg') await empty(admin)
    await admin.query('CREATE TABLE seats (id int PRIMARY KEY, n int)')
    await admin.query('INSERT INTO seats VALUES (0, 0)')
    const waiting =
      kind === 'pg'
        ? `SELECT 1 FROM pg_stat_activity WHERE datname = '${name}' AND wait_event_type = 'Lock'`
        : `SELECT 1 FROM information_schema.processlist WHERE db = '${name}' AND info LIKE 'UPDATE seats%'`
    return {
      url: server.url(name),
      port: server.port,
      admin,
      ids: async () => (await admin.query('SELECT id FROM seats WHERE id > 0 ORDER BY id')).map(({ id }) => id),
      waiting: async () => (await admin.query(waiting)).length,
    }
  }

  async #start(kind: Driver): Promise<LocalServer> {
    // Only Concordat may end a wait.
    const settings = { innodb_lock_wait_timeout: '3600' }
    if (kind === 'MySQL')
      return this.#servers.startMysql({ settings: { ...settings, gtid_mode: 'OFF', enforce_gtid_consistency: 'OFF' } })
    const server = await (kind === 'pg' ? this.#servers.startPostgres() : this.#servers.startMariadb({ settings }))
    if (kind !== 'pg') return server
    const { query, end } = open(kind, server.url(), {})
    const data = String((await query('SHOW data_directory'))[0]?.data_directory)
    for (const [from, to] of Object.entries({ node: 'server.crt', 'node-key': 'server.key' })) {
      copyFileSync(pemFile(from), join(data, to))
      chownSync(join(data, to), statSync(data).uid, statSync(data).gid)
      chmodSync(join(data, to), 0o600)
    }
    await query('CREATE DATABASE shop')
    await query('ALTER SYSTEM SET ssl = on')
    await end()
    await server.restart()
    return server
  }
}

/** A new PostgreSQL database would cost more than most tests. */
async function empty({ query }: Database): Promise<void> {
  const others = "FROM pg_stat_activity WHERE datname = 'shop' AND pid <> pg_backend_pid()"
  await expect.poll(() => query(`SELECT pg_terminate_backend(pid) ${others}`), { interval: 5 }).toEqual([])
  for (const { gid } of await query('SELECT gid FROM pg_prepared_xacts')) await query(`ROLLBACK PREPARED '${gid}'`)
  await query('ALTER DATABASE shop RESET ALL; DROP SCHEMA public CASCADE; CREATE SCHEMA public')
}

export function withPort(url: string, port: number): string {
  return Object.assign(new URL(url), { port: String(port) }).href
}

export async function joinedWorld(servers: Servers, driver: Driver): Promise<JoinedWorld> {
  const [{ url, waiting }, server] = [await servers.shop(driver), await servers.server(driver)]
  return {
    connect: (max) => connect(driver, url, { max, witness: true }),
    waiting,
    crash: () => server.kill().then(() => server.restart()),
  }
}
