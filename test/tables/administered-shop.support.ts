import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { expect, onTestFinished, vi } from 'vitest'
import { type Clock, systemClock } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Resource } from '../../src/databases/sql/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { checkWorkflows } from '../../src/operator/doctor/workflow-checks.ts'
import { inbox, Outbox } from '../../src/workflows/messages/index.ts'
import { type SagaFunction, type SagaOptions, Sagas } from '../../src/workflows/saga/index.ts'
import { openDatabaseUrl } from '../../src/workflows/sql-tables/index.ts'
import { atEndOfFile } from '../support/end-of-file.support.ts'

let servers: LocalServers | undefined
const started = new Map<string, Promise<{ url(database?: string): string }>>()
let databases = 0

function connect(driver: string, url: string): Resource<unknown> {
  if (driver === 'pg') {
    const pool = new pg.Pool({ connectionString: url })
    onTestFinished(() => pool.end())
    return postgres(pool, { name: 'shop' })
  }
  const pool = driver === 'postgres.js' ? postgresJs(url, { onnotice() {} }) : mysql2.createPool(url)
  onTestFinished(() => pool.end())
  return driver === 'postgres.js'
    ? postgres(pool as never, { name: 'shop' })
    : mysql(pool as never, { name: 'shop', witness: false })
}

/** An application with its own database and user, and without a logger. An administrator has run its migration. */
export async function openShop(driver: string) {
  const isPostgres = driver === 'pg' || driver === 'postgres.js'
  const kind = isPostgres ? 'Postgres' : driver === 'MySQL' ? 'Mysql' : 'Mariadb'
  if (servers === undefined) {
    servers = new LocalServers()
    atEndOfFile(async () => {
      await servers?.close()
      servers = undefined
      started.clear()
    })
  }
  if (!started.has(kind)) started.set(kind, servers[`start${kind}`]())
  const server = await started.get(kind)!
  const name = `shop${++databases}`
  const user = isPostgres ? name : `${name}@'127.0.0.1'`
  const root = await openDatabaseUrl(server.url())
  for (const sql of [`CREATE DATABASE ${name}`, `CREATE USER ${user}`]) await root.send(sql)
  await root.close()
  const adminUrl = Object.assign(new URL(server.url()), { pathname: name }).href
  const url = Object.assign(new URL(adminUrl), { username: name, password: '' }).href
  const direct = await openDatabaseUrl(adminUrl)
  onTestFinished(async () => void (await direct.close()))
  const admin = async (script: string): Promise<readonly (readonly unknown[])[]> => {
    let rows: readonly (readonly unknown[])[] = []
    for (const sql of script.split(';').filter((each) => each.trim() !== '')) ({ rows } = await direct.send(sql))
    return rows
  }

  const lines: string[] = []
  const keep = (message: string, { err }: { readonly err?: Error } = {}) => lines.push(`${message}: ${err?.message}`)
  const spies = (['warn', 'error'] as const).map((level) => vi.spyOn(console, level).mockImplementation(keep))
  onTestFinished(() => spies.forEach((spy) => void spy.mockRestore()))

  // Polls and checks come five times as often, and are counted.
  const ticks = new Map<number, number>()
  const every: Clock['every'] = (ms, task) =>
    systemClock.every(ms < 500 ? ms : ms / 5, () => {
      ticks.set(ms, (ticks.get(ms) ?? 0) + 1)
      task()
    })
  const clock = { ...systemClock, every }

  const database = connect(driver, url)
  const concordat = new Concordat({ decideIn: database })
  onTestFinished(() => concordat.close())
  const published: unknown[] = []
  const publish = async (messages: readonly { readonly body: string }[]) =>
    published.push(...messages.map(({ body }) => JSON.parse(body)))
  const newOutbox = (): Outbox => {
    const made = new Outbox(concordat, { database, name: 'shop', table: 'outbox', publish }, { clock })
    onTestFinished(() => made.close())
    return made
  }
  const deploy = (code: SagaFunction<unknown, unknown>, options?: SagaOptions) => {
    const all = new Sagas(concordat, { name: 'test', database, table: 'saga' }, { clock })
    onTestFinished(() => all.close())
    return Object.assign(all.define('order', code, options), { all })
  }
  const events = newOutbox()
  const billing = inbox(concordat, { database, name: 'billing', table: 'inbox' })
  const schema = events.schema + billing.schema + deploy(() => {}).all.schema
  const on = (table: string): string => (isPostgres ? table : `${name}.${table}`)
  const tables = [...schema.matchAll(/CREATE TABLE IF NOT EXISTS .(\w+)/g)].map(([, table]) => table!)
  const each = (statement: (table: string) => string) => admin(tables.map(statement).join(';'))
  const grant = () => each((table) => `GRANT SELECT, INSERT, UPDATE, DELETE ON ${on(table)} TO ${user}`)
  await admin(schema)
  await grant()

  return {
    ...{ url, user, admin, each, on, grant, schema, lines, published, events, billing, newOutbox, deploy },
    ...{ concordat, database: database as Resource<unknown> & { query(sql: string): Promise<unknown> } },
    send: (value: number) => outside(() => events.send({ topic: 'orders', key: 'one', value })),
    logged: (pattern: RegExp) => lines.filter((line) => pattern.test(line)),
    stateOf: async (id: string) => (await admin(`SELECT state FROM saga WHERE id = '${id}'`))[0]?.[0],
    /** Resolves when the timers with this period have fired `count` more times. */
    async afterTicks(periodMs: number, count: number) {
      const goal = (ticks.get(periodMs) ?? 0) + count
      await expect.poll(() => ticks.get(periodMs)).toBeGreaterThanOrEqual(goal)
    },
    /** The doctor's warnings and errors. */
    async doctor(isAdmin = false) {
      const options = { timeoutMs: 120_000, isApplicationUser: true }
      const found = await checkWorkflows([{ name: 'shop', url: isAdmin ? adminUrl : url }], options)
      expect(found.length).toBeGreaterThanOrEqual(3)
      return found.filter(({ level }) => level !== 'ok').map(({ what, message }) => `${what}: ${message}`)
    },
    /** Makes the sagas, and the announcement of a version that no longer runs, an hour older. */
    age: (version: number) =>
      admin(`UPDATE saga SET changed_ms = changed_ms - 3600000;
        UPDATE saga_event SET due_ms = due_ms - 3600000 WHERE state = 'awaited';
        UPDATE saga_runner SET seen_ms = seen_ms - 3600000 WHERE id LIKE '#code%:${version}'`),
    /** Makes the pending messages, and the last lease, years old. */
    ageMessages: () =>
      admin(`UPDATE outbox SET id = CONCAT('0170', SUBSTR(id, 5)); UPDATE outbox_meta SET until_ms = 0`),
  }
}
