// A caller's recovery treats a service as a remote database.
import { afterAll, describe, expect, test } from 'vitest'
import { silentLogger } from '../../src/base/index.ts'
import type { Concordat } from '../../src/client/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { connect, eachDialect, isPostgres, Servers } from '../deciding-database/deployment.support.ts'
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
    expect(await replica().concordat.resolve()).toMatchObject({ committed: 1, rolledBack: 1, inDoubt: [] })
    expect(await idsIn(stock.database)).toEqual([2])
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
    await concordat.resolve()
    expect([await idsIn(stock.database), await stock.prepared()]).toEqual([[1], []])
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
    expect(await replica().concordat.resolve()).toMatchObject({ committed: 1 })
    expect(await idsIn(stock.database)).toEqual([1, 2])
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
  test('an unreachable service is reported, and delays neither the recovery of another nor its calls', async () => {
    const [stock, payments] = [
      await startService(servers, 'pg', 'stock'),
      await startService(servers, 'pg', 'payments'),
    ]
    const replica = await callerOf(servers, 'pg', [stock, payments])
    await leaveCommitted(replica().concordat, stock, (tx) => call(tx, stock, book(1)))
    payments.proxy = without('/')
    const { concordat } = replica()
    expect(await concordat.resolve()).toMatchObject({
      committed: 1,
      unavailable: ['payments'],
      problems: [{ kind: 'listing', resource: 'payments' }],
    })
    await concordat.transaction((tx) => call(tx, stock, book(2)))
    expect(await idsIn(stock.database)).toEqual([1, 2])
  })

  test('a replica with a list recovers the calls of one with a single decideIn, and the reverse', async () => {
    const stock = await startService(servers, 'pg', 'stock')
    const replica = await callerOf(servers, 'pg', [stock])
    const url = await databaseFor(servers, 'pg')
    const as = (isList: boolean): Concordat => {
      const { resource } = connect('pg', url, 'east')
      return replica({ decideIn: isList ? [resource] : resource }).concordat
    }
    for (const id of [0, 1]) {
      await leaveCommitted(as(id === 1), stock, (tx) => call(tx, stock, book(id)))
      expect(await as(id === 0).resolve()).toMatchObject({ committed: 1 })
    }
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
