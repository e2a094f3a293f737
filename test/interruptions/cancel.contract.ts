import mysql2 from 'mysql2'
import type pg from 'pg'
import Cursor from 'pg-cursor'
import { expect, onTestFinished, test } from 'vitest'
import { CuttingProxy } from '../../lab/contracts/cutting-proxy.contract.ts'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import type { Clock } from '../../src/base/index.ts'
import { Concordat, type DecidingDatabaseOptions } from '../../src/client/index.ts'
import { IDENTIFY_SESSION, Killer } from '../../src/databases/mysql/killer.ts'
import { PoolWatch } from '../../src/databases/sql/index.ts'
import { sendIn } from '../../src/workflows/sql-tables/table-sessions.ts'
import { failure } from '../support/fixtures.support.ts'
import { startPgBouncer } from '../support/pgbouncer.support.ts'
import { pause } from '../support/waiting.support.ts'
import {
  connect,
  type Database,
  DRIVERS,
  eachOf,
  hurried,
  POSTGRES_DRIVERS,
  patientClock,
  type Servers,
  type Shop,
  withPort,
} from './drivers.support.ts'

const UPDATE = 'UPDATE seats SET n = n + 1 WHERE id = $1'

/** A prepared branch that locks row 0 until the end of the test, and has at least this age. @returns its gid */
async function blockRow({ admin }: Shop, ageMs = 0): Promise<string> {
  const branch = await admin.resource.begin(newIdentity())
  await admin.send(branch, UPDATE, 0)
  expect(await branch.prepare()).toMatchObject({ kind: 'commit' })
  onTestFinished(async () => void (await branch.abort()))
  await pause(ageMs)
  return branch.gid
}

async function blockedBranch({ resource, send }: Database) {
  const branch = await resource.begin(newIdentity(), { mayDeferBegin: true })
  return { branch, statement: failure(send(branch, UPDATE, 0)) }
}

/** PostgreSQL 13 can't notice a closed connection during a statement. */
async function checksConnections({ admin }: Shop): Promise<boolean> {
  return Number((await admin.query('SHOW server_version_num'))[0]?.server_version_num) >= 140_000
}

/** Twice fills a pool of two with statements that wait for row 0, and aborts them. */
export async function expectStopped(shop: Shop, database: Database, canStop = true): Promise<void> {
  await blockRow(shop)
  for (const round of [1, 2]) {
    const blocked = await Promise.all([blockedBranch(database), blockedBranch(database)])
    await expect.poll(shop.waiting).toBe(canStop ? 2 : 2 * round)
    await Promise.all(blocked.flatMap(({ branch, statement }) => [branch.abort(), statement]))
    await expect.poll(shop.waiting).toBe(canStop ? 0 : 2 * round)
  }
  const next = await database.resource.begin(newIdentity())
  await database.send(next, 'INSERT INTO seats VALUES ($1, 0)', 1)
  await next.commitOnePhase()
  expect(await shop.ids()).toEqual([1])
}

/** Lets `count` transactions wait for row 0, and then reach their deadline. */
async function timedOut(servers: Servers, shop: Shop, { query }: Database, count: number, virtual?: VirtualClock) {
  const timeoutMs = 7_777_000
  const deadlines: (() => void)[] = []
  const after: Clock['after'] = (delayMs, task) => {
    if (delayMs === timeoutMs) deadlines.push(task)
    return patientClock.after(delayMs, task)
  }
  const deciding = connect('pg', (await servers.server('pg')).url(), { name: 'orders' }).resource
  const options: DecidingDatabaseOptions = { decideIn: deciding, resources: [deciding], create: true }
  const concordat = new Concordat(options, undefined, { clock: { ...patientClock, after } })
  onTestFinished(() => concordat.close())
  const update = () => failure(concordat.transaction({ timeoutMs }, () => query(UPDATE.replace('$1', '0'))))
  const errors = Promise.all(Array.from({ length: count }, update))
  await expect.poll(shop.waiting).toBe(count)
  // MariaDB lists a wait a moment after it has begun, and keeps its list while it is read often.
  const blocked = async () => JSON.stringify(await shop.admin.resource.inspection!.inDoubt(undefined))
  await expect.poll(blocked, { interval: 200 }).toContain(`"sessionCount":${count}`)
  for (const expire of deadlines) expire()
  if (virtual === undefined) return errors
  // The search has a timer for each transaction, and so has each abort.
  await expect.poll(() => virtual.timers).toBe(count)
  return hurried(virtual, errors)
}

export function cancelContract(servers: Servers): void {
  // test/drivers has the other cases. The private MariaDB has no certificate.
  eachOf(['pg.native', 'MariaDB', 'MySQL'])('%s', (driver) => {
    test.each(driver === 'pg.native' ? [false, true] : [driver === 'MySQL'])(
      'an abort stops a waiting statement although the pool is full (TLS: %s)',
      async (hasTls) => {
        const shop = await servers.shop(driver)
        const canStop = driver !== 'pg.native' || (await checksConnections(shop))
        await expectStopped(shop, connect(driver, shop.url, { hasTls }), canStop)
      },
    )
  })

  eachOf(DRIVERS)('%s', (driver) => {
    test('a timeout names the prepared branch that its transaction waited for', async () => {
      const shop = await servers.shop(driver)
      const gid = await blockRow(shop)
      // Its limits never expire, so the search ends before the statements are cancelled.
      const clock = new VirtualClock(Date.now())
      const errors = await timedOut(servers, shop, connect(driver, shop.url, { max: 4, clock }), 2, clock)
      const verb = driver === 'pg.native' ? 'may have waited' : 'waited'
      for (const { code, message, stack } of errors) {
        expect(code).toBe('TXN_ABORTED')
        expect(message).toContain(`was over, and it ${verb} in "shop" for the prepared branch ${gid} (`)
        expect(stack).toContain(gid)
      }
    })

    test('it is also named if the waiting transactions fill the pool', async () => {
      const shop = await servers.shop(driver)
      const gid = await blockRow(shop, 1_000)
      const [error] = await timedOut(servers, shop, connect(driver, shop.url, { max: 1 }), 1)
      expect(error?.message).toContain(`it may have waited in "shop" for the prepared branch ${gid} (`)
    })

    if (driver === 'pg.native') return

    test('a statement of sagas or messages is stopped at its time limit', async () => {
      const shop = await servers.shop(driver)
      await blockRow(shop)
      const clock = new VirtualClock()
      const { resource } = connect(driver, shop.url, { clock })
      const sending = PoolWatch.of(resource)!.autocommit((client) =>
        sendIn(resource.kind, client)(UPDATE.replace('$1', '0')),
      )
      const failed = failure(sending)
      await expect.poll(shop.waiting).toBe(1)
      clock.leap(60_000)
      expect(await failed).toMatchObject({ message: 'no answer within 60000 ms' })
      await expect.poll(shop.waiting).toBe(0)
    })
  })

  eachOf(POSTGRES_DRIVERS)('%s', (driver) => {
    test('an abort stops a waiting statement behind PgBouncer', { tags: ['pgbouncer'] }, async () => {
      const shop = await servers.shop(driver)
      const canStop = driver !== 'pg.native' || (await checksConnections(shop))
      const own = driver === 'postgres.js' ? { prepare: false } : {}
      await expectStopped(shop, connect(driver, await startPgBouncer(shop.url, 2), { own }), canStop)
    })

    test.each(['PREPARE', 'COMMIT'])(
      'a deferred constraint does not keep waiting after its %s was given up',
      async (verb) => {
        const shop = await servers.shop(driver)
        await shop.admin.query('CREATE TABLE tickets (seat int REFERENCES seats DEFERRABLE INITIALLY DEFERRED)')
        const locker = await shop.admin.resource.begin(newIdentity())
        await shop.admin.send(locker, 'SELECT FROM seats WHERE id = $1 FOR UPDATE', 0)
        const clock = new VirtualClock()
        const { resource, send } = connect(driver, shop.url, { clock })
        onTestFinished(async () => void (await locker.abort()))
        const branch = await resource.begin(newIdentity(), { mayDeferBegin: true })
        await send(branch, 'INSERT INTO tickets VALUES ($1)', 0)
        const ending = verb === 'COMMIT' ? failure(branch.commitOnePhase(1)) : branch.prepare()
        await expect.poll(shop.waiting).toBe(1)
        if (verb === 'PREPARE') branch.abort().catch(() => {})
        clock.fireNext()
        expect(await ending).toMatchObject(verb === 'COMMIT' ? { code: 'BRANCH_OUTCOME_UNKNOWN' } : { kind: 'unknown' })
        const canStop = (verb === 'PREPARE' && driver !== 'pg.native') || (await checksConnections(shop))
        await expect.poll(shop.waiting).toBe(canStop ? 0 : 1)
      },
    )
  })

  eachOf(['pg', 'MariaDB', 'MySQL'])('%s', (driver) => {
    test('a statement that the driver’s own timeout has given up is stopped', async () => {
      const shop = await servers.shop(driver)
      await blockRow(shop)
      const branch = await connect(driver, shop.url).resource.begin(newIdentity())
      const text = UPDATE.replace('$1', '0')
      const session = branch.session as { query(config: unknown): Promise<unknown>; connectionParameters?: object }
      // Older versions of pg have this option only for a whole pool, whose other statements must not time out.
      Object.assign(session.connectionParameters ?? {}, { query_timeout: 300 })
      await failure(session.query(driver === 'pg' ? text : { sql: text, timeout: 300 }))
      if (driver === 'pg') await expect.poll(shop.waiting).toBe(1)
      await branch.abort()
      await expect.poll(shop.waiting).toBe(0)
    })

    test('behind a proxy that gives every session the id of another, that other statement is not stopped', async () => {
      const shop = await servers.shop(driver)
      await blockRow(shop)
      const bystander = await blockedBranch(connect(driver, shop.url))
      const proxy = await CuttingProxy.start(shop.port)
      onTestFinished(() => proxy.close())
      proxy.renumbers = Number(bystander.branch.sessionId)
      const clock = new VirtualClock()
      const proxied = connect(driver, withPort(shop.url, proxy.port), { clock, max: 1 })
      const { branch } = await blockedBranch(proxied)
      await expect.poll(shop.waiting).toBe(2)
      await hurried(clock, branch.abort())
      // The pool replaces the session only after any request to stop it.
      await proxied.query('SELECT 1')
      expect(await shop.waiting()).toBe(2)
      expect(bystander.branch.isBusy).toBe(true)
      await bystander.branch.abort()
    })
  })

  test('a cursor of pg that waits for a row is stopped', async () => {
    const shop = await servers.shop('pg')
    await blockRow(shop)
    const clock = new VirtualClock()
    const branch = await connect('pg', shop.url, { clock }).resource.begin(newIdentity())
    const reading = failure((branch.session as pg.PoolClient).query(new Cursor(`${UPDATE} RETURNING n`, [0])).read(1))
    await expect.poll(shop.waiting).toBe(1)
    const aborting = branch.abort()
    await clock.advance(2_000)
    await Promise.all([aborting, reading])
    await expect.poll(shop.waiting).toBe(0)
  })

  eachOf(['MariaDB', 'MySQL'])('%s', (driver) => {
    test('a session with the same id on another server, or in another run of it, is not killed', async () => {
      const shop = await servers.shop(driver)
      const target = mysql2.createConnection(shop.url).on('error', () => {})
      onTestFinished(() => target.destroy())
      const killer = new Killer()
      const [rows] = await target.promise().query<mysql2.RowDataPacket[]>(IDENTIFY_SESSION)
      const identity = killer.identify(target as never, rows[0])
      const kill = (server: string) => killer.kill('CONNECTION', { ...identity, server }, target as never, patientClock)
      expect(await kill(`${identity.server}30`)).toBe(false)
      await target.promise().query('SELECT 1')
      expect(await kill(identity.server)).toBe(true)
      await failure(target.promise().query('SELECT SLEEP(600)'))
    })

    test('P10: a trigger’s write to a MyISAM table is reported although the abort found a statement waiting', async () => {
      const shop = await servers.shop(driver)
      await shop.admin.query('CREATE TABLE audit (id int) ENGINE = MyISAM')
      const { resource, send } = connect(driver, shop.url)
      const branch = await resource.begin(newIdentity())
      // It is newer than the branch's survey.
      await shop.admin.query('CREATE TRIGGER note AFTER INSERT ON seats FOR EACH ROW INSERT INTO audit VALUES (NEW.id)')
      await blockRow(shop)
      await send(branch, 'INSERT INTO seats VALUES ($1, 0)', 1)
      const waiting = failure(send(branch, UPDATE, 0))
      const queued = failure(send(branch, 'INSERT INTO seats VALUES ($1, 0)', 2))
      await expect.poll(shop.waiting).toBe(1)
      await Promise.all([branch.abort(), waiting, queued])
      expect(branch.poisonedBy).toMatchObject({ code: 'BRANCH_ESCAPED' })
      expect(await shop.admin.query('SELECT id FROM audit')).toEqual([{ id: 1 }])
    })
  })
}
