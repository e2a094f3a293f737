import { promisify } from 'node:util'
import mysql2, { type PoolConnection } from 'mysql2'
import pg from 'pg'
import Cursor from 'pg-cursor'
import QueryStream from 'pg-query-stream'
import postgresJs from 'postgres'
import { expect, onTestFinished, test } from 'vitest'
import { amount, seeds } from '../../lab/support/base/extent.ts'
import { Prng } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import type { Servers } from '../interruptions/drivers.support.ts'

/** One way to send a statement. It must make its call before it returns. */
type Style<Connection> = (connection: Connection, text: string, values: unknown[]) => Promise<unknown>

interface Driver<Connection> {
  readonly isMysql: boolean
  take(pool: never): Promise<Connection>
  readonly styles: Readonly<Record<string, Style<Connection>>>
  /** The styles with which BEGIN, COMMIT and ROLLBACK are sent. */
  readonly controlStyles: readonly string[]
}

type Done = (error: unknown, result?: unknown) => void

const calledBack = (call: (done: Done) => unknown): Promise<unknown> =>
  new Promise((resolve, reject) => call((error, result) => (error ? reject(error) : resolve(result))))

const emitted = (emitter: NodeJS.EventEmitter, event: string): Promise<unknown[]> =>
  new Promise((resolve, reject) => {
    const all: unknown[] = []
    emitter.on(event, (each) => all.push(each))
    emitter.on('error', reject).on('end', () => resolve(all))
  })

function pgResult(result: unknown): unknown {
  const { command, rowCount, rows } = result as pg.QueryResult
  return { command, rowCount, rows }
}

const PG: Driver<pg.PoolClient> = {
  isMysql: false,
  take: (pool: pg.Pool) => pool.connect(),
  controlStyles: ['promise', 'callback', 'callback in the configuration'],
  styles: {
    promise: (client, text, values) => client.query(text, values).then(pgResult),
    chained: (client, text, values) => client.setMaxListeners(20).query(text, values).then(pgResult),
    'undefined callback': (client, text, values) =>
      (client.query(text, values, undefined as never) as unknown as Promise<unknown>).then(pgResult),
    'configuration that is used again': (client, text, values) => {
      const config = { text, values }
      const result = client.query(config)
      config.text = 'SELECT overwritten'
      return result.then(pgResult)
    },
    callback: (client, text, values) => calledBack((done) => client.query(text, values, done)).then(pgResult),
    'callback in the configuration': (client, text, values) =>
      calledBack((callback) => client.query({ text, values, callback } as pg.QueryConfig)).then(pgResult),
    'Query with events': (client, text, values) => emitted(client.query(new pg.Query(text, values)), 'row'),
    'Query with a callback': (client, text, values) =>
      calledBack((done) => client.query(new pg.Query(text, values) as never, done)).then(pgResult),
    cursor: (client, text, values) => client.query(new Cursor(text, values)).read(1_000),
    stream: (client, text, values) => client.query(new QueryStream(text, values)).toArray(),
  },
}

function mysqlResult(result: unknown): unknown {
  const [first] = [result].flat() as { affectedRows?: number }[]
  return first?.affectedRows ?? result
}

const MYSQL: Driver<PoolConnection> = {
  isMysql: true,
  take: (pool: mysql2.Pool) => promisify(pool.getConnection).call(pool),
  controlStyles: ['callback', 'promise', 'events', 'method'],
  styles: {
    callback: (connection, sql, values) => calledBack((done) => connection.query(sql, values, done)).then(mysqlResult),
    execute: (connection, sql, values) =>
      calledBack((done) => connection.execute(sql, values as never, done).setMaxListeners(20)).then(mysqlResult),
    promise: async (connection, sql, values) => mysqlResult((await connection.promise().query(sql, values))[0]),
    chained: (connection, sql, values) =>
      calledBack((done) => connection.setMaxListeners(20).query(sql, values, done)).then(mysqlResult),
    'values that are used again': async (connection, sql, values) => {
      const result = connection.promise().query(sql, values)
      values.fill('overwritten')
      return mysqlResult((await result)[0])
    },
    events: (connection, sql, values) => emitted(connection.query(sql, values), 'result').then(mysqlResult),
    stream: (connection, sql, values) => connection.query(sql, values).stream().toArray().then(mysqlResult),
    'Query with a callback': (connection, sql, values) =>
      calledBack((done) => {
        const { createQuery } = mysql2 as unknown as { createQuery: (...args: unknown[]) => never }
        connection.query(createQuery(sql, values, done, {}))
      }).then(mysqlResult),
    method: (connection, sql, values) => {
      const method = ({ BEGIN: 'beginTransaction', COMMIT: 'commit', ROLLBACK: 'rollback' } as const)[sql]
      const call = (done: Done) => (method ? connection[method](done) : connection.query({ sql, values }, done))
      return calledBack(call).then(mysqlResult)
    },
  },
}

const jsResult = (rows: postgresJs.RowList<postgresJs.Row[]>): unknown => [rows.command, rows.count, [...rows]]

const JS: Driver<postgresJs.ReservedSql> = {
  isMysql: false,
  take: (sql: postgresJs.Sql) => sql.reserve(),
  controlStyles: ['unsafe', 'tag'],
  styles: {
    unsafe: (sql, text, values) => sql.unsafe(text, values as never).then(jsResult),
    tag: (sql, text, values) => {
      const strings = text.split(/\$\d/)
      return sql(Object.assign(strings, { raw: strings }), ...(values as never[])).then(jsResult)
    },
    forEach: (sql, text, values) => {
      const rows: unknown[] = []
      const query = sql.unsafe(text, values as never).forEach((row) => void rows.push(row))
      return query.then(() => rows)
    },
  },
}

type Step = { readonly style: string; readonly text: string; readonly values: readonly unknown[] } | 'await' | 'release'

/**
 * Statements on one connection, of which only some are awaited before the next one is made. They stay within what
 * docs/guides/transactions.md promises: a statement fails only in a nested transaction, which then rolls back, and that
 * ROLLBACK is awaited.
 */
function generate(prng: Prng, { isMysql, styles, controlStyles }: Driver<never>): readonly Step[] {
  const steps: Step[] = []
  const send = (text: string, values: readonly unknown[] = [], names = Object.keys(styles)): void => {
    steps.push({ style: prng.pick(names), text: isMysql ? text.replaceAll(/\$\d/g, '?') : text, values })
    if (prng.chance(0.3)) steps.push('await')
  }
  const work = (): void => {
    const kind = prng.between(0, isMysql ? 3 : 4)
    if (kind === 0) send('SELECT what FROM notes ORDER BY what')
    else if (kind === 1) send('DELETE FROM notes WHERE what < $1', [`${prng.between(0, 30)}`])
    else if (kind === 4)
      send("SELECT coalesce(current_setting('app.tenant', true), '') a, current_setting('work_mem') b")
    else send('INSERT INTO notes VALUES ($1)', [`${steps.length}`])
  }
  const setLocal = (): void =>
    prng.pick([
      () => send(`SET LOCAL work_mem = '${prng.between(1, 9)}MB'`),
      () => send(`set local app.tenant to 't${steps.length}'`),
      () => send('SELECT set_config($1, $2, true)', ['app.tenant', `t${steps.length}`]),
    ])()
  while (steps.length < 30) {
    if (prng.chance(0.1)) steps.push('await', 'release')
    work()
    if (prng.chance(0.5)) continue
    send('BEGIN', [], [...controlStyles])
    for (let left = prng.between(0, 4); left > 0; left--) (!isMysql && prng.chance(0.3) ? setLocal : work)()
    const fails = prng.chance(0.3)
    if (fails) send('INSERT INTO notes VALUES ($1), ($2)', ['twice', 'twice'])
    const end = fails || prng.chance(0.3) ? 'ROLLBACK' : 'COMMIT'
    send(end, [], [...controlStyles])
    if (prng.chance(0.2)) send('ROLLBACK', [], [...controlStyles])
    if (end === 'ROLLBACK') steps.push('await')
  }
  return steps
}

async function play<Connection extends { release(): void }>(
  driver: Driver<Connection>,
  pool: unknown,
  steps: readonly Step[],
): Promise<readonly unknown[]> {
  const results: Promise<unknown>[] = []
  let connection = await driver.take(pool as never)
  for (const step of steps) {
    if (step === 'await') await Promise.all(results)
    else if (step === 'release') {
      connection.release()
      connection = await driver.take(pool as never)
    } else {
      const result = driver.styles[step.style]!(connection, step.text, [...step.values])
      results.push(result.catch(({ code, message }) => ({ code, message })).then((answer) => ({ ...step, answer })))
    }
  }
  return Promise.all(results).finally(() => connection.release())
}

function open(name: keyof typeof DRIVERS, url: string) {
  if (name === 'MySQL') {
    const pool = mysql2.createPool({ uri: url, connectionLimit: 4 })
    return { pool, database: mysql(pool, { name: 'shop' }), end: () => pool.promise().end() }
  }
  const pool = name === 'pg' ? new pg.Pool({ connectionString: url, max: 1 }) : postgresJs(url, { onnotice() {} })
  return { pool, database: postgres(pool as pg.Pool, { name: 'shop' }), end: () => pool.end() }
}

const DRIVERS = { pg: PG, 'postgres.js': JS, MySQL: MYSQL }

export function testAgainstDriver(servers: Servers, name: keyof typeof DRIVERS): void {
  test('random call sequences have the same results in a transaction as with the driver alone', async () => {
    const driver = DRIVERS[name] as unknown as Driver<never>
    const shop = await servers.shop(name)
    await shop.admin.query('CREATE TABLE notes (what varchar(80) PRIMARY KEY)')
    const { pool, database, end } = open(name, shop.url)
    const concordat = new Concordat({ decideIn: database, create: true })
    onTestFinished(() => concordat.close().then(end))
    const run = (text: string) => play(driver, pool, [{ style: driver.controlStyles[0]!, text, values: [] }])
    const andNotes = async (playing: () => Promise<unknown>) => {
      await run('DELETE FROM notes')
      return [await playing(), await run('SELECT what FROM notes ORDER BY what')]
    }
    for (const seed of seeds(amount(12, 100))) {
      const steps = generate(new Prng(seed), driver)
      const alone = await andNotes(() => play(driver, pool, steps))
      const wrapped = await andNotes(() => concordat.transaction(() => play(driver, database.pool, steps)))
      expect(wrapped, `seed ${seed}`).toEqual(alone)
    }
  })
}
