// @module-tag slow
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { newIdentity } from '../../../lab/contracts/resource.contract.ts'
import { describeEach, has, needsOf } from '../../../lab/support/base/tags.ts'
import { PRODUCTS, type Product } from '../../../lab/support/databases/products.ts'
import { type LocalServer, LocalServers } from '../../demo/local-databases/index.ts'
import { mysql, mysqlFromUrl } from '../mysql/index.ts'
import { mysqlLockWaits } from '../mysql/waits/lock-waits.ts'
import { postgres, postgresFromUrl } from '../postgres/index.ts'
import { type LockWait, sessionNumbers } from './lock-waits.ts'
import type { BranchSession, Resource } from './resource.ts'

const servers = new LocalServers()
const closing: (() => Promise<unknown>)[] = []
let server: LocalServer
/** Of the products behind `concordat/mysql` those that are on this machine. */
const others = new Map<Product['name'], LocalServer>()

beforeAll(async () => {
  await Promise.all([
    servers.startPostgres().then((started) => {
      server = started
    }),
    ...PRODUCTS.filter(({ name }) => needsOf(name).every((need) => has(need))).map(async (product) => {
      const started = await product.start(servers, { settings: { innodb_lock_wait_timeout: '60' } })
      others.set(product.name, started)
      const session = await mysql2.createConnection({ uri: started.url(), multipleStatements: true })
      await session.query(
        'CREATE TABLE t (id int PRIMARY KEY, n int) ENGINE=InnoDB; INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)',
      )
      await session.end()
    }),
  ])
  const admin = new pg.Client(server.url())
  await admin.connect()
  await admin.query(
    'CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT i, 0 FROM generate_series(1, 9) i',
  )
  await admin.query("CREATE ROLE stranger LOGIN PASSWORD 'x'")
  await admin.end()
})
afterAll(async () => {
  await Promise.allSettled(closing.map((close) => close()))
  await servers.close()
})

/** An application's resource, a coordinator's, and how the application takes a row. */
interface World {
  readonly application: Resource<unknown>
  readonly coordinator: Resource<unknown>
  readonly take: (session: unknown, id: number) => Promise<unknown>
  /** The code of the error of a statement that was ended from outside. */
  readonly cancelled: unknown
}

/** MariaDB looks anew only when no session has looked for a tenth of a second. */
const PATIENCE = { timeout: 240_000, interval: 150 }

const SQL = (id: number): string => `UPDATE t SET n = n + 1 WHERE id = ${id}`

const worlds: Readonly<Record<string, () => Promise<World>>> = {
  pg: async () => {
    const pool = new pg.Pool({ connectionString: server.url() })
    pool.on('error', () => {})
    closing.push(() => pool.end())
    const take: World['take'] = (session, id) => (session as pg.PoolClient).query(SQL(id))
    return { application: postgres(pool, { name: 'app' }), ...(await byUrl()), take, cancelled: '57014' }
  },
  'postgres.js': async () => {
    const sql = postgresJs(server.url(), { onnotice: () => {} })
    closing.push(() => sql.end({ timeout: 1 }))
    const take: World['take'] = async (session, id) => (session as postgresJs.ReservedSql).unsafe(SQL(id))
    return { application: postgres(sql, { name: 'app' }), ...(await byUrl()), take, cancelled: '57014' }
  },
  MariaDB: () => overMysql2('MariaDB'),
  MySQL: () => overMysql2('MySQL'),
}

async function overMysql2(product: Product['name']): Promise<World> {
  const url = others.get(product)!.url()
  const pool = mysql2.createPool({ uri: url })
  const coordinator = await mysqlFromUrl(url, { name: 'app' })
  closing.push(
    () => pool.end(),
    () => coordinator.inDoubt.close(),
  )
  const take: World['take'] = (session, id) => (session as mysql2.PoolConnection).query(SQL(id))
  return { application: mysql(pool, { name: 'app' }), coordinator, take, cancelled: 'ER_QUERY_INTERRUPTED' }
}

async function byUrl(): Promise<Pick<World, 'coordinator'>> {
  const coordinator = await postgresFromUrl(server.url(), { name: 'app' })
  closing.push(() => coordinator.inDoubt.close())
  return { coordinator }
}

function sessionOf(branch: BranchSession<unknown>): string {
  expect(branch.sessionId).toMatch(/^\d+$/)
  return branch.sessionId!
}

describeEach(Object.keys(worlds), (name) => needsOf(name))('with %s', (name) => {
  test('a session that waits is listed with the sessions that it waits for, and its statement can be ended, once', async () => {
    const { application, coordinator, take, cancelled } = await worlds[name]!()
    const [holder, waiter] = [await application.begin(newIdentity()), await application.begin(newIdentity())]
    expect([holder.underWay, waiter.underWay]).toEqual([undefined, undefined])
    await take(holder.session, 1)
    await take(waiter.session, 2)
    const [held, waiting] = [sessionOf(holder), sessionOf(waiter)]
    expect(await coordinator.lockWaits!.list([held, waiting])).toEqual([])

    const failure = take(waiter.session, 1).then(
      () => 'it went on',
      (error: { code?: unknown }) => error.code,
    )
    const wait = await vi.waitFor(async () => {
      const [found, ...more] = await coordinator.lockWaits!.list([held, waiting])
      expect(found).toMatchObject({ session: waiting, blockers: [held] })
      expect(more).toEqual([])
      return found!
    }, PATIENCE)
    expect(waiter.underWay).toBe(2)
    expect(holder.underWay).toBeUndefined()
    // Two looks at one wait give it one name.
    await new Promise((resolve) => setTimeout(resolve, 150))
    expect(await coordinator.lockWaits!.list([waiting])).toEqual([wait])

    expect(await coordinator.lockWaits!.cancel({ ...wait, wait: `${wait.wait}0` })).toBe(false)
    expect(await coordinator.lockWaits!.cancel(wait)).toBe(true)
    expect(await failure).toBe(cancelled)
    await new Promise((resolve) => setTimeout(resolve, 150))
    expect(await coordinator.lockWaits!.cancel(wait)).toBe(false)
    // A command to end its statement may still be on its way: no other caller may get that session.
    waiter.closeAtEnd!()
    await waiter.abort()
    const next = await application.begin(newIdentity())
    await take(next.session, 3)
    expect(sessionOf(next)).not.toBe(waiting)
    await next.abort()
    await take(holder.session, 2)
    await holder.abort()
  })
})

describeEach(PRODUCTS, ({ name }) => needsOf(name))('with share locks in $name', ({ name }) => {
  const share = (id: number): string => `SELECT n FROM t WHERE id = ${id} LOCK IN SHARE MODE`
  /** What MariaDB leaves open, MySQL tells. */
  const unlessAmbiguous = (...blockers: string[]): string[] => (name === 'MySQL' ? blockers : [])

  /**
   * Runs each session's statements, one session after the other. The last statement of those in `waiters` waits.
   *
   * @returns the blockers of each waiting session, by name
   */
  async function waitsAmong(
    holders: Record<string, readonly string[]>,
    waiters: Record<string, readonly string[]>,
  ): Promise<Record<string, readonly string[]>> {
    const { coordinator } = await overMysql2(name)
    const url = others.get(name)!.url()
    const names = new Map<string, string>()
    onTestFinished(async () => {
      const admin = await mysql2.createConnection(url)
      for (const id of [...names.keys()].reverse()) await admin.query(`KILL ${id}`)
      await admin.end()
    })
    let waits: readonly LockWait[] = []
    for (const [who, statements] of Object.entries({ ...holders, ...waiters })) {
      const session = await mysql2.createConnection(url)
      session.on('error', () => {})
      const id = String(session.threadId)
      names.set(id, who)
      for (const sql of ['BEGIN', ...statements.slice(0, who in waiters ? -1 : undefined)]) await session.query(sql)
      if (!(who in waiters)) continue
      session.query(statements.at(-1)!).catch(() => {})
      do {
        await new Promise((resolve) => setTimeout(resolve, PATIENCE.interval))
        waits = await coordinator.lockWaits!.list([id])
      } while (!waits.some((wait) => wait.session === id))
    }
    const named = (id: string): string => names.get(id) ?? id
    return Object.fromEntries(waits.map(({ session, blockers }) => [named(session), blockers.map(named).sort()]))
  }

  test('a writer waits for the readers of its row, and for no reader without locks', async () => {
    const holders = { one: [share(1)], two: [share(1)], plain: ['SELECT * FROM t'] }
    expect(await waitsAmong(holders, { writer: [SQL(1)] })).toEqual({ writer: ['one', 'two'] })
  })

  test('of two readers of different rows, neither is blamed for the lock of the other', async () => {
    const holders = { one: [share(1)], other: [share(2)] }
    expect(await waitsAmong(holders, { writer: [SQL(1)] })).toEqual({ writer: unlessAmbiguous('one') })
  })

  test('a reader that waits has its own blockers, and blocks nobody ahead of it or elsewhere', async () => {
    const holders = { one: [share(1)], two: [SQL(2)], three: [SQL(3)], plain: ['SELECT * FROM t'] }
    const waiters = { forTwo: [share(2)], forThree: [share(3)], writer: [SQL(1)], behind: [share(1)] }
    expect(await waitsAmong(holders, waiters)).toEqual({
      forTwo: ['two'],
      forThree: ['three'],
      writer: ['one'],
      behind: ['writer'],
    })
  })

  test('a reader does not wait for a writer that queues behind it', async () => {
    const waiters = { first: [share(1)], writer: [SQL(1)], last: [share(1)] }
    expect(await waitsAmong({ holder: [SQL(1)] }, waiters)).toEqual({
      first: ['holder'],
      writer: ['holder', ...unlessAmbiguous('first')].sort(),
      last: ['holder', ...unlessAmbiguous('writer')],
    })
  })
})

test('a session that stands between two others is listed too', async () => {
  const { application, coordinator, take } = await worlds.pg!()
  const [front, back] = [await application.begin(newIdentity()), await application.begin(newIdentity())]
  const between = new pg.Client(server.url())
  await between.connect()
  await between.query('BEGIN')
  const { rows } = await between.query('SELECT pg_backend_pid()::text AS pid')
  await take(front.session, 5)
  await between.query(SQL(6))
  const both = [between.query(SQL(5)), take(back.session, 6)]
  await vi.waitFor(async () => {
    const waits = await coordinator.lockWaits!.list([sessionOf(back)])
    expect(new Map(waits.map(({ session, blockers }) => [session, blockers]))).toEqual(
      new Map([
        [back.sessionId, [rows[0].pid]],
        [rows[0].pid, [front.sessionId]],
      ]),
    )
  }, PATIENCE)
  await front.abort()
  await both[0]
  await between.end()
  await both[1]
  await back.abort()
})

test('a session that waits for a prepared branch waits for no other session', async () => {
  const { application, coordinator, take } = await worlds.pg!()
  const [holder, waiter] = [await application.begin(newIdentity()), await application.begin(newIdentity())]
  await take(holder.session, 3)
  expect((await holder.prepare()).kind).toBe('commit')
  const waiting = take(waiter.session, 3)
  await vi.waitFor(async () => {
    expect(await coordinator.lockWaits!.list([sessionOf(waiter)])).toMatchObject([{ blockers: [] }])
  }, PATIENCE)
  await holder.commit()
  await waiting
  await waiter.abort()
})

test('in PostgreSQL every user may look, and only one that may signal the session may end its statement', async () => {
  const { application, take } = await worlds.pg!()
  const stranger = await postgresFromUrl(server.url().replace(/\/\/[^@]*@/, '//stranger:x@'), { name: 'app' })
  closing.push(() => stranger.inDoubt.close())
  const [holder, waiter] = [await application.begin(newIdentity()), await application.begin(newIdentity())]
  await take(holder.session, 4)
  const waiting = take(waiter.session, 4)
  const wait = await vi.waitFor(async () => {
    const [found] = await stranger.lockWaits!.list([sessionOf(waiter)])
    expect(found?.blockers).toEqual([holder.sessionId])
    return found!
  }, PATIENCE)
  await expect(stranger.lockWaits!.cancel(wait)).rejects.toMatchObject({ cause: { code: '42501' } })
  await holder.abort()
  await waiting
  await waiter.abort()
})

test('on MySQL the waits are those of performance_schema, and a session that is gone blocks no other', async () => {
  const asked: string[] = []
  const run = async (sql: string): Promise<readonly Record<string, unknown>[]> => {
    asked.push(sql)
    if (sql.includes('VERSION()')) return [{ version: '8.0.36' }]
    if (sql.includes('processlist')) return []
    return [
      { session: 7, blocker: 8, wait: '1/2/3' },
      { session: 7, blocker: 9, wait: '1/2/3' },
      { session: 10, blocker: 0, wait: '4/5/6' },
    ]
  }
  expect(await mysqlLockWaits(run, ['7', '10'])).toEqual([
    { session: '7', wait: '1/2/3', blockers: ['8', '9'] },
    { session: '10', wait: '4/5/6', blockers: [], isForPrepared: true },
  ])
  expect(asked[1]).toMatch(/performance_schema\.data_lock_waits/)
})

test('only numbers of sessions go into a statement', () => {
  expect(sessionNumbers(['7', '', "1) OR ('1", '-2', '1.5', '1e99'])).toEqual([7])
})
