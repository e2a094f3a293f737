// A caller's recovery treats a service as a remote database.
import { setTimeout } from 'node:timers/promises'
import { afterAll, describe, expect, test } from 'vitest'
import { silentLogger } from '../../src/base/index.ts'
import { type Concordat, service } from '../../src/client/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { connect, eachDialect, isPostgres, Servers } from '../deciding-database/deployment.support.ts'
import { serve } from '../joining/joining.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { book, call, callerOf, databaseFor, idsIn, type Replicated, startService, without } from './shop.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

/** Commits a call whose commit never reaches the service, and stops the caller. @returns the txid */
async function leaveCommitted(concordat: Concordat, stock: Replicated, work: Parameters<Concordat['transaction']>[1]) {
  const asked = Promise.withResolvers<void>()
  stock.proxy = (path, forward) => {
    if (path.includes('commit')) asked.resolve()
    return without('commit')(path, forward)
  }
  const committing = concordat.transaction(async (tx) => [await work(tx), tx.txid][1] as string)
  await asked.promise
  await concordat.close()
  stock.proxy = undefined
  return committing
}

/** A new replica also scans by itself, so the counts of one `resolve()` may miss what it has ended. */
function expectRecovered(concordat: Concordat, stock: Replicated, ids: readonly number[]): Promise<void> {
  const state = () => concordat.resolve().then(() => Promise.all([idsIn(stock.database), stock.prepared()]))
  return expect.poll(state).toEqual([ids, []])
}

eachDialect()('recovery of a service, with %s', (driver) => {
  async function open() {
    const stock = await startService(servers, driver, 'stock')
    return { stock, replica: await callerOf(servers, driver, [stock]) }
  }

  test('P1: of two executions of a call, another replica commits only the one whose response has arrived', async () => {
    const { stock, replica } = await open()
    stock.also = (database) => database.book(stock.handled)
    const { concordat } = replica()
    await leaveCommitted(concordat, stock, (tx) => {
      const { proxy } = stock
      stock.proxy = (path, forward) => (path === '/' ? forward().then(forward) : proxy!(path, forward))
      return call(tx, stock, {})
    })
    expect(await stock.prepared()).toHaveLength(2)
    await expectRecovered(replica().concordat, stock, [2])
  })

  test('P1: an execution that prepares after the commit is rolled back', async () => {
    const { stock, replica } = await open()
    const { concordat } = replica()
    let repeat: (() => Promise<Response>) | undefined
    stock.also = (database) => database.book(stock.handled)
    stock.proxy = (path, forward) => {
      if (path === '/') repeat = forward
      return forward()
    }
    await concordat.transaction((tx) => call(tx, stock, {}))
    expect((await repeat!()).status).toBe(200)
    await expectRecovered(concordat, stock, [1])
  })

  test('P1: after a lost response the caller frees the rows, and its next attempt takes effect once', async () => {
    const { stock, replica } = await open()
    stock.proxy = (path, forward) =>
      forward().then((answer) => (path === '/' && stock.handled === 1 ? Promise.reject() : answer))
    await replica().concordat.transaction({ attempts: 5 }, (tx) => call(tx, stock, book(1)))
    expect([await idsIn(stock.database), await stock.prepared()]).toEqual([[1], []])
  })

  test('P7: recovery leaves the call of a running callback alone, and rolls it back when its session is gone', async () => {
    const { stock, replica } = await open()
    const [{ concordat, orders }, other] = [replica(), replica()]
    const running = concordat.transaction(async (tx) => {
      await call(tx, stock, book(1))
      const [own] = await orders.query(`SELECT ${isPostgres(driver) ? 'pg_backend_pid()' : 'CONNECTION_ID()'} AS id`)
      await outside(async () => {
        expect(await other.concordat.resolve()).toMatchObject({ rolledBack: 0, inDoubt: [{ reason: 'running' }] })
        await other.orders.query(
          isPostgres(driver) ? `SELECT pg_terminate_backend(${own!.id}, 5000)` : `KILL ${own!.id}`,
        )
        await expect.poll(() => other.concordat.resolve().then(() => stock.prepared())).toEqual([])
      })
    })
    expect(await failure(running)).toMatchObject({ code: 'TXN_ABORTED' })
    expect(await idsIn(stock.database)).toEqual([])
  })

  test('P9: an application neither lists nor ends the branches of another one in their common service', async () => {
    const { stock, replica } = await open()
    const other = (await callerOf(servers, driver, [stock]))().concordat
    await other.transaction((tx) => call(tx, stock, book(1)))
    await leaveCommitted(replica().concordat, stock, (tx) => call(tx, stock, book(2)))
    expect(await other.resolve()).toMatchObject({ committed: 0, rolledBack: 0, inDoubt: [], problems: [] })
    await expectRecovered(replica().concordat, stock, [1, 2])
  })

  test('P1: a commit row stays until the service confirms its branch, whatever a listing says', async () => {
    const { stock, replica } = await open()
    await leaveCommitted(replica().concordat, stock, (tx) => call(tx, stock, book(1)))
    const { concordat, orders } = replica({ keepMs: 1_000 })
    const rows = async (sql: string, database = orders) => (await database.query(sql)).length
    const empty = async () => Response.json({ participant: 'stock', branches: [] })
    stock.proxy = (path, forward) => (path.includes('in-doubt') ? empty() : forward())
    await expect.poll(() => concordat.resolve().then(() => stock.requests)).toContain('/concordat/v1/ended')
    expect(await rows('SELECT txid FROM concordat_decision')).toBe(1)

    stock.proxy = undefined
    await concordat.transaction((tx) => call(tx, stock, book(2)))
    const deleted = () => concordat.resolve().then(() => rows('SELECT txid FROM concordat_decision'))
    await expect.poll(deleted).toBe(0)
    await concordat.transaction((tx) => call(tx, stock, book(3)))
    await expect.poll(deleted).toBe(0)
    expect(await idsIn(stock.database)).toEqual([1, 2, 3])
    expect(await rows('SELECT gid FROM concordat_witness WHERE LENGTH(gid) > 40', stock.database)).toBe(1)
  })

  test('a commit that the service has lost is reported before its row is deleted', async () => {
    const { stock, replica } = await open()
    const { concordat } = replica({ keepMs: 1_000 })
    const txid = await concordat.transaction((tx) => call(tx, stock, book(1)).then(() => tx.txid))
    await stock.database.query('DELETE FROM concordat_witness')
    const problems = async () => (await concordat.resolve()).problems
    await expect.poll(problems).toMatchObject([{ kind: 'damaged', resource: 'stock', txids: [txid] }])
  })
})

describe('recovery of services', { tags: ['slow'] }, () => {
  /** @returns opens a new database for one more replica */
  async function shard(name: string) {
    const url = await databaseFor(servers, 'pg')
    return Object.assign(() => connect('pg', url, name).resource, { database: connect('pg', url, 'look') })
  }

  test('an unreachable service is reported, and delays neither the recovery of another nor its calls', async () => {
    const [stock, payments] = [
      await startService(servers, 'pg', 'stock'),
      await startService(servers, 'pg', 'payments'),
    ]
    const replica = await callerOf(servers, 'pg', [stock, payments])
    await leaveCommitted(replica().concordat, stock, (tx) => call(tx, stock, book(1)))
    payments.proxy = without('/')
    const { concordat } = replica()
    await expectRecovered(concordat, stock, [1])
    expect(await concordat.resolve()).toMatchObject({
      unavailable: ['payments'],
      problems: [{ kind: 'listing', resource: 'payments' }],
    })
    await concordat.transaction((tx) => call(tx, stock, book(2)))
    expect(await idsIn(stock.database)).toEqual([1, 2])
  })

  test('a replica with a list recovers the calls of one with a single decideIn, and the reverse', async () => {
    const stock = await startService(servers, 'pg', 'stock')
    const replica = await callerOf(servers, 'pg', [stock])
    const east = await shard('east')
    const as = (isList: boolean): Concordat => replica({ decideIn: isList ? [east()] : east() }).concordat
    for (const id of [0, 1]) {
      await leaveCommitted(as(id === 1), stock, (tx) => call(tx, stock, book(id)))
      const other = as(id === 0)
      await expectRecovered(other, stock, [0, 1].slice(0, id + 1))
      await other.close()
    }
  })

  test('P7: a replica with a shorter list recovers the calls that a longer one has decided', async () => {
    const stock = await startService(servers, 'pg', 'stock')
    const replica = await callerOf(servers, 'pg', [stock])
    const [east, west] = [await shard('east'), await shard('west')]
    await leaveCommitted(replica({ decideIn: [west(), east()] }).concordat, stock, (tx) => call(tx, stock, book(1)))
    const { concordat } = replica({ decideIn: east(), resources: [west(), stock.listed] })
    await expectRecovered(concordat, stock, [1])
    expect((await concordat.resolve()).problems).toEqual([])
  })

  test('P1: a shard that is a copy of the former deciding database does not answer for its calls', async () => {
    const stock = await startService(servers, 'pg', 'stock')
    const replica = await callerOf(servers, 'pg', [stock])
    const [east, west] = [await shard('east'), await shard('west')]
    await replica({ decideIn: west() }).concordat.transaction((tx) => call(tx, stock, book(1)))
    await leaveCommitted(replica({ decideIn: east() }).concordat, stock, (tx) => call(tx, stock, book(2)))
    const [original] = await east.database.query('SELECT id FROM concordat_decision_meta')
    await west.database.query(`UPDATE concordat_decision_meta SET id = '${original!.id}'`)
    await expectRecovered(replica({ decideIn: [east(), west()] }).concordat, stock, [1, 2])
  })

  test('P7: a commit row stays while a service lists a stray of its transaction', async () => {
    const stock = await startService(servers, 'pg', 'stock')
    const { concordat, orders } = (await callerOf(servers, 'pg', [stock]))({ keepMs: 1_000 })
    stock.proxy = (path, forward) =>
      path === '/' ? forward().then(() => Promise.reject()) : without('abort')(path, forward)
    await concordat.transaction(async (tx) => {
      await orders.book(1)
      await call(tx, stock, book(1), { optional: true }).catch(() => {})
    })
    await concordat.transaction((tx) => call(tx, stock, book(2), { optional: true }).catch(() => orders.book(2)))
    await setTimeout(1_100)
    for (const _ of [1, 2]) await concordat.resolve()
    stock.proxy = undefined
    await expect.poll(() => concordat.resolve().then(() => stock.prepared())).toEqual([])
  })

  test('a service with its own commit logic is still recovered with a list, but can no longer be enlisted', async () => {
    const clusters: unknown[] = []
    const url = await serve((request, response) => {
      clusters.push(new URL(request.url!, 'http://service').searchParams.get('cluster'))
      response.writeHead(200, { 'content-type': 'application/json' }).end('{"participant":"own","branches":[]}')
    })
    const listed = service('own', { url })
    const { concordat } = (await callerOf(servers, 'pg', [{ listed }]))({ decideIn: [(await shard('east'))()] })
    expect(await failure(concordat.transaction((tx) => tx.enlist(listed)))).toMatchObject({
      retryable: false,
      message: expect.stringContaining('list in decideIn'),
    })
    await concordat.resolve()
    expect(new Set(clusters)).toEqual(new Set(['decide-in']))
  })

  test('a service reports a branch that has waited too long', async () => {
    const warnings: string[] = []
    const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) }
    const stock = await startService(servers, 'pg', 'stock', { timeoutMaxMs: 2_000, logger })
    const replica = await callerOf(servers, 'pg', [stock])
    const txid = await leaveCommitted(replica().concordat, stock, (tx) => call(tx, stock, book(1)))
    await expect.poll(() => warnings.join()).toMatch(new RegExp(`waited for their callers.*${txid}`))
    const oldest = () => Math.max(...stock.replicas.map(({ joins }) => joins.oldestInDoubtMs))
    expect(oldest()).toBeGreaterThanOrEqual(2_000)
    await replica().concordat.resolve()
    await expect.poll(oldest).toBe(0)
  })
})
