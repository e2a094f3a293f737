// @module-tag slow
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { mongodb } from '../../src/databases/mongodb/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { both, connectMongodb, type Shop, Shops } from './shop.support.ts'

const shops = new Shops()
afterAll(() => shops.close())

const path = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url))

/** Runs an application that books the id 1, and is killed with SIGKILL at `point`. */
async function dieAt(point: string, { ordersUrl, hotelsUrl }: Shop): Promise<void> {
  const program = [path('application.support.ts')]
  const child = spawn(process.execPath, [...program, ordersUrl, hotelsUrl, point], { stdio: 'inherit' })
  onTestFinished(() => void child.kill('SIGKILL'))
  expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
}

/** The application's own recovery runs too, so tests look at the state and not at one report. */
function recovered({ concordat, state }: Shop) {
  return expect.poll(() => concordat.resolve().then(state))
}

function inDoubt({ concordat }: Shop) {
  return expect.poll(async () => (await concordat.resolve()).inDoubt.map(({ reason }) => reason))
}

/** What the server does by itself after `transactionLifetimeLimitSeconds`. */
function abortOpenTransactions({ server }: Shop): Promise<unknown> {
  return server.admin({ killAllSessions: [] }).catch(() => {})
}

describe('MongoDB', { tags: ['mongodb'] }, () => {
  test.each([1, 10])('an abort stops a running operation, and no other (maxPoolSize: %i)', async (maxPoolSize) => {
    const { server, ordersUrl, collection, client: other, orders } = await shops.open()
    await collection.insertOne({ _id: 1 })
    await other.db().command({ createUser: 'app', pwd: 'secret', roles: [] })
    const client = connectMongodb(ordersUrl, { maxPoolSize, auth: { username: 'app', password: 'secret' } })
    const bystander = await orders.begin(newIdentity())
    await collection.insertOne({ _id: 2 }, { session: bystander.session })
    const branch = await mongodb(client, { name: 'orders' }).begin(newIdentity())
    const filter = { $where: 'sleep(600000)' }
    const deleting = failure(client.db().collection('bookings').deleteOne(filter, { session: branch.session }))
    const running = async () => (await server.admin({ currentOp: 1, op: 'remove' })).inprog.length
    await expect.poll(running).toBe(1)
    await branch.abort()
    expect(await deleting, 'interrupted, and not by the server’s own limit').toMatchObject({ code: 11_601 })
    await expect.poll(running).toBe(0)
    await bystander.commitOnePhase()
    expect(await collection.countDocuments()).toBe(2)
  })

  test('D2: after kill -9 before the decision, the branch is rolled back when the server has ended the transaction', async () => {
    const shop = await shops.open()
    await dieAt('client.prepare.voted', shop)
    await inDoubt(shop).toEqual(['running'])
    await abortOpenTransactions(shop)
    await recovered(shop).toEqual(both())
    await shop.book(1)
  })

  test('D3: after kill -9 after the decision, the branch is committed', async () => {
    const shop = await shops.open()
    await dieAt('client.decision.heard', shop)
    await recovered(shop).toEqual(both(1))
  })

  test('D14: a crash of the server and a new election keep decisions, and presumed abort', async () => {
    const shop = await shops.open()
    const txid = await shop.book(7)
    await dieAt('client.prepare.voted', shop)
    await shop.server.crash()
    await recovered(shop).toEqual(both(7))
    expect(await shop.concordat.outcome(txid)).toBe('committed')
    await expect.poll(() => shop.book(8)).toBeDefined()
  })

  test('D15: a forced reconfiguration, which can lose acknowledged writes, suspends presumed abort', async () => {
    const shop = await shops.open()
    await dieAt('client.prepare.voted', shop)
    const { config } = await shop.server.admin({ replSetGetConfig: 1 })
    await shop.server.admin({ replSetReconfig: config, force: true })
    await abortOpenTransactions(shop)
    await inDoubt(shop).toEqual(['otherHistory'])
    expect(await shop.state()).toEqual({ orders: [], hotels: [], prepared: 1 })
  })

  describe.each([
    ['alone', false],
    ['as the deciding database', true],
  ])('%s', (_, decides) => {
    /** Books the id 1, after `before` has run at the end of the callback. */
    function book({ concordat, stay, order }: Shop, before: () => Promise<unknown>): Promise<unknown> {
      return concordat.transaction({ timeoutMs: 120_000 }, async () => {
        if (decides) await stay(1)
        await order(1)
        await before()
      })
    }
    const open = () => shops.open(decides ? {} : { resources: [] })
    const committed = { orders: [1], hotels: decides ? [1] : [], prepared: 0 }
    const timedOut = { writeConcernError: { code: 64, errmsg: 'waiting for replication timed out' } }

    test.each([
      ['the connection is lost', { closeConnection: true }],
      ['no majority confirms it in time', timedOut],
    ])('D6: the commit is repeated while %s', async (_, failure) => {
      const shop = await open()
      // More often than the driver repeats it.
      await book(shop, () => shop.fail('commitTransaction', failure, { times: 5 }))
      expect(await shop.state()).toEqual(committed)
    })

    test('D7: a transaction that the server has aborted is retryable', async () => {
      const shop = await open()
      const booking = book(shop, () => abortOpenTransactions(shop))
      await expect(booking).rejects.toMatchObject({ code: 'TXN_ABORTED', retryable: true })
      expect(await shop.state()).toEqual(both())
    })
  })

  test('D6: a commit that no majority confirms has an unknown outcome, and its branch commits when one does', async () => {
    const shop = await shops.open({ decisionTimeoutMs: 1_000 })
    await shop.book(7)
    let heal = async (): Promise<void> => {}
    const booking = shop.book(1, async () => {
      const unsatisfiable = { writeConcernError: { code: 100, codeName: 'UnsatisfiableWriteConcern', errmsg: 'no' } }
      heal = await shop.fail('commitTransaction', unsatisfiable, 'alwaysOn')
    })
    await expect(booking).rejects.toMatchObject({ code: 'TXN_OUTCOME_UNKNOWN' })
    expect(await shop.state()).toEqual({ orders: [1, 7], hotels: [7], prepared: 1 })
    await heal()
    await recovered(shop).toEqual(both(1, 7))
  })

  test('old decisions are deleted', async () => {
    const { book, concordat, client } = await shops.open({ keepMs: 1_000 })
    const txid = await book(1)
    const decisions = client.db().collection('concordat_decision')
    await expect.poll(() => concordat.resolve().then(() => decisions.countDocuments())).toBe(0)
    // `unknown` if a slow machine has also deleted the claim.
    expect(await concordat.outcome(txid)).toMatch(/forgotten|unknown/)
  })
})
