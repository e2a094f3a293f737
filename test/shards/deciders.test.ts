import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { describeEach, perDialect } from '../../lab/support/base/tags.ts'
import { Concordat, DECIDING_CLUSTER, namedClusterOf } from '../../src/client/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { Refused, sagas } from '../../src/exports/saga.ts'
import { connect, type Database, type Driver, isPostgres } from '../deciding-database/deployment.support.ts'
import { Relay } from '../deciding-database/relay.support.ts'
import { ages, idsIn } from '../deciding-database/scenes.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { claimed, decide, decisionsIn, leave, over, replica, ShardServers } from './databases.support.ts'

const servers = new ShardServers()
afterAll(() => servers.close())

const three = (driver: Driver) => Promise.all(['a', 'b', 'c'].map((name) => servers.shard(driver, name)))

function book(concordat: Concordat, id: number, databases: readonly Database[]): Promise<string> {
  return concordat.transaction({ attempts: 5 }, async ({ txid }) => {
    for (const database of databases) await database.book(id)
    return txid
  })
}

describeEach(['pg', 'postgres.js', 'MariaDB', 'MySQL'] as const, (driver) => perDialect(driver))(
  'a list of deciding databases with %s',
  (driver) => {
    test('a transaction depends only on the shards that it writes to, and any replica knows its outcome', async () => {
      const [a, b, c] = await three(driver)
      const relay = await Relay.before(a!.url)
      relay.isolate()
      const concordat = over([a!.again(relay.url), b!, c!])
      const txids = [await book(concordat, 1, [b!, c!]), await book(concordat, 2, [c!, b!])]
      expect(await Promise.all([a!, b!, c!].map(decisionsIn))).toEqual([[], [txids[0]], [txids[1]]])
      expect(await Promise.all([b!, c!].map(idsIn))).toEqual([
        [1, 2],
        [1, 2],
      ])
      await concordat.ping({ timeoutMs: 20_000 })
      const other = over([c!.again(), a!.again(relay.url), b!.again()])
      expect(await Promise.all(txids.map((txid) => other.outcome(txid)))).toEqual(['committed', 'committed'])
    })

    test('P2: a branch names its deciding database, and recovery asks no other', async () => {
      const [a, b, c] = await three(driver)
      const relay = await Relay.before(c!.url)
      const cut = c!.again(relay.url)
      const first = over([a!, b!, cut])
      // The txid is claimed in `a` too, which has no commit row for it.
      await book(first, 1, [a!, b!])
      const held = relay.hold(isPostgres(driver) ? 'COMMIT PREPARED' : 'XA COMMIT')
      const booking = book(first, 2, [b!, a!, cut])
      const statement = await Promise.race([held, booking.then(() => held)])
      relay.isolate()
      statement.lose()
      // In MySQL any session of the server can end the branch, and its witness row keeps its name.
      const names = () => c!.query(`SELECT gid FROM ${isPostgres(driver) ? 'pg_prepared_xacts' : 'concordat_witness'}`)
      await expect.poll(names).toEqual([{ gid: expect.stringContaining(namedClusterOf('b')) }])
      const other = over([a!.again(), b!.again(), c!])
      await expect.poll(() => other.resolve().then(() => idsIn(c!))).toEqual([2])
      relay.moveTo(c!.url)
      expect(await other.outcome(await booking)).toBe('committed')
    })
  },
)

describe('a list of deciding databases', { tags: ['slow'] }, () => {
  test('PostgreSQL decides in a shard that was written, even if another was read first', async () => {
    const [a, b, c] = await three('pg')
    const txid = await over([a!, b!, c!]).transaction({ attempts: 5 }, async ({ txid }) => {
      await a!.query('SELECT * FROM bookings')
      await c!.book(1)
      await b!.book(1)
      return txid
    })
    expect(await Promise.all([a!, b!, c!].map(decisionsIn))).toEqual([[], [], [txid]])
  })

  test('with two kinds of shards, every order commits, and each has its own schema', {
    tags: ['mariadb'],
  }, async () => {
    const [a, b] = await Promise.all([servers.shard('pg', 'a'), servers.shard('MariaDB', 'b')])
    const concordat = over([a, b], { create: false })
    expect(() => concordat.schema).toThrow(/decisionSchema/)
    for (const shard of [a, b])
      for (const statement of concordat.decisionSchema(shard.resource).split(';\n').filter(Boolean))
        await shard.query(statement)
    const txids = [await book(concordat, 1, [a, b]), await book(concordat, 2, [b, a])]
    // PostgreSQL decides with fewer round trips, so it is also chosen while its statement is still running.
    const atOnce = await concordat.transaction({ attempts: 5 }, ({ txid }) =>
      Promise.all([a.book(3), b.book(3)]).then(() => txid),
    )
    expect(await Promise.all([a, b].map(decisionsIn))).toEqual([[txids[0], atOnce], [txids[1]]])
  })

  test('an undecided branch is rolled back, and only then is its outcome known', async () => {
    const [a, b] = await three('pg')
    const [dead, unprepared] = [await claimed(a!), await claimed(a!)]
    await leave(b!, dead, 1)
    const concordat = over([b!, a!])
    expect(await concordat.outcome(dead.txid)).toBe('aborted')
    expect(await concordat.outcome(unprepared.txid, { presumeAbort: 'always' })).toBe('unknown')
    await expect.poll(() => concordat.resolve().then(() => b!.resource.inDoubt.list())).toEqual([])
    expect(await idsIn(b!)).toEqual([])
  })

  test('P9: no abort is presumed by a replica that lacks the named shard, or has mixed up the names', async () => {
    const [a, b, c] = await three('pg')
    const dead = await claimed(a!)
    const [claim] = await a!.query('SELECT * FROM concordat_decision_claim')
    const [{ history } = {}] = await claimed(b!).then(() => b!.query('SELECT history FROM concordat_decision_claim'))
    // The same process has claimed the txid in `b` too.
    const key = (Number(claim!.issuer) ^ keyOf('a') ^ keyOf('b')) >>> 0
    await b!.query(`INSERT INTO concordat_decision_claim VALUES (${key}, 0, ${claim!.before_ms}, '${history}', '')`)
    await leave(c!, dead, 1)
    for (const shards of [
      [b!.again(), c!.again()],
      [b!.again(b!.url, 'a'), c!.again()],
    ])
      expect((await over(shards).resolve()).inDoubt).toMatchObject([{ txid: dead.txid, reason: 'foreign' }])
    // A replica with a single `decideIn` finds the shard among its resources.
    const single = replica({ decideIn: c!.resource, resources: [a!.resource] })
    await expect.poll(() => single.resolve().then(({ inDoubt }) => inDoubt)).toEqual([])
    expect(await c!.resource.inDoubt.list()).toEqual([])
  })

  test('the branches of a replica with a single decideIn end, unless a copy has its claim too', async () => {
    const [a, b] = await three('pg')
    const early = await claimed(a!, DECIDING_CLUSTER)
    const original = new URL(a!.url).pathname.slice(1)
    const admin = connect('pg', (await servers.of('pg')).url(), 'admin')
    await admin.query(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '${original}'`)
    const copy = await servers.shard('pg', 'copy', 0, original)
    const [late, committed] = [await claimed(a!, DECIDING_CLUSTER), await claimed(a!, DECIDING_CLUSTER)]
    await decide(a!, committed.txid, 'b')
    for (const [id, identity] of [early, late, committed].entries()) await leave(b!, identity, id)
    const concordat = over([copy, b!, a!])
    const left = () => concordat.resolve().then(({ inDoubt }) => inDoubt)
    await expect.poll(left).toMatchObject([{ txid: early.txid, reason: 'otherHistory' }])
    expect(await idsIn(b!)).toEqual([2])
  })

  test('rows are deleted only while every server answers, and never beyond a branch', async () => {
    const [a, b, c] = await three('pg')
    const relay = await Relay.before(c!.url)
    const undecided = await claimed(a!)
    await leave(c!, undecided, 9)
    relay.isolate()
    const concordat = over([a!, b!, c!.again(relay.url)], { keepMs: 1_000 })
    const txid = await book(concordat, 1, [a!, b!])
    await ages(txid)
    expect(await concordat.resolve()).toMatchObject({ deleted: 0, unavailable: ['c'] })
    relay.moveTo(c!.url)
    await expect.poll(() => concordat.resolve().then(() => decisionsIn(a!))).toEqual([])
    expect(await c!.resource.inDoubt.list()).toEqual([])
    expect(await concordat.outcome(undecided.txid)).toMatch(/aborted|forgotten/)
  })

  test('P9: a branch that a restore brings back after its commit row was deleted is reported, not rolled back', async () => {
    const [a, b] = await three('pg')
    const restored = await claimed(a!)
    await decide(a!, restored.txid, `b,%00${restored.cluster}`)
    await ages(restored.txid)
    const concordat = over([a!, b!], { keepMs: 1_000 })
    expect((await concordat.resolve()).deleted).toBe(1)
    await leave(b!, restored, 1)
    for (let round = 0; round < 2; round++)
      expect((await concordat.resolve()).inDoubt).toMatchObject([{ txid: restored.txid, reason: 'foreign' }])
    expect(await concordat.outcome(restored.txid)).toBe('unknown')
  })

  test('a key needs a named home, which the order of the list does not change', async () => {
    const [a, b, c] = await three('pg')
    const once = (concordat: Concordat, id: number) =>
      concordat.transaction({ scope: 'test', key: 'k' }, async () => {
        for (const shard of [b!, c!]) await shard.book(id)
        return id
      })
    expect(await failure(once(over([a!, b!, c!]), 1))).toMatchObject({ code: 'TXN_UNSUPPORTED' })
    const keys = { home: a!.resource }
    expect([await once(over([a!, b!, c!], { keys }), 2), await once(over([c!, b!, a!], { keys }), 3)]).toEqual([2, 2])
    expect(await idsIn(c!)).toEqual([2])
  })
})

test('a list must have SQL databases with different names', () => {
  const [a, twin] = [1, 2].map(() => connect('pg', 'postgres://127.0.0.1:1/none', 'a').resource)
  for (const decideIn of [[], [a!, twin!], [a!, 'b'], [{ ...a, begin() {}, decisionStore() {}, kind: 'mongodb' }]])
    expect(() => new Concordat({ decideIn } as never)).toThrow(/option decideIn/)
})

test('a list refuses a timeout that is not below keepMs, which a single deciding database accepts', async () => {
  const { resource } = connect('pg', 'postgres://127.0.0.1:1/none', 'a')
  const refusal = {
    code: 'INVALID_OPTIONS',
    key: 'timeoutMs',
    message: expect.stringContaining('below keepMs (30000)'),
  }
  expect(() => new Concordat({ decideIn: [resource], keepMs: 30_000 })).toThrow(expect.objectContaining(refusal))

  const list = new Concordat({ decideIn: [resource], keepMs: 30_000, timeoutMs: 29_999 })
  const single = new Concordat({ decideIn: resource, keepMs: 30_000 })
  onTestFinished(() => Promise.all([list.close(), single.close()]).then(() => {}))
  expect(await failure(list.transaction({ timeoutMs: 30_000 }, () => expect.unreachable()))).toMatchObject(refusal)
  expect([await list.transaction(() => 1), await single.transaction({ timeoutMs: 60_000 }, () => 2)]).toEqual([1, 2])
})

test('a saga compensates with a list whose keepMs is below the default timeout of its transactions', async () => {
  const shard = await servers.shard('pg', 'a')
  const concordat = new Concordat({ decideIn: [shard.resource], create: true, keepMs: 30_000, timeoutMs: 20_000 })
  const trips = sagas(concordat, { name: 'test', database: shard.resource, create: true })
  onTestFinished(() => trips.close().then(() => concordat.close()))
  const trip = trips.define('trip', async (saga) => {
    const compensate = () => shard.book(2)
    await saga.step('seat', async () => void (await shard.book(1)), { compensate, timeoutMs: 20_000 })
    throw new Refused('no room')
  })
  await trips.start()
  await outside(() => trip.begin('one', {}))
  await expect.poll(() => idsIn(shard)).toEqual([1, 2])
})

function keyOf(name: string): number {
  return Number.parseInt(namedClusterOf(name).slice(-8), 16)
}
