// The rows of docs/internals/deciding-database.md in which a database is down, or recovery itself fails.
import { afterAll, describe, expect, test } from 'vitest'
import { perDialect, testEach } from '../../lab/support/base/tags.ts'
import { failure } from '../support/fixtures.support.ts'
import { connect, DRIVERS, eachDialect, Servers } from './deployment.support.ts'
import { Relay } from './relay.support.ts'
import { booking, ReplicaProcess } from './replica-process.support.ts'
import { ages, expectSettled, idsIn } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

eachDialect()('%s decides', (driver) => {
  test('D9: while it is down transactions abort and branches wait; afterwards they end as decided', async () => {
    const app = await servers.deployment(driver)
    const server = await servers.deciding(driver)
    const undecided = new ReplicaProcess(app)
    await undecided.stallAt('client.prepare.voted', booking(1))
    await new ReplicaProcess(app).dieAt('client.decision.heard', booking(2))
    await server.kill()
    await undecided.process.kill()
    const replica = new ReplicaProcess(app)
    expect(await failure(replica.book(3))).toMatchObject({ retryable: true })
    await replica.transaction([['hotels', 'UPDATE bookings SET guest = 1']])
    await expect.poll(() => replica.ask({ kind: 'oldestInDoubtMs' })).toBeGreaterThan(0)
    expect(await app.prepared()).toBe(2)
    await server.restart()
    await expectSettled(app, [2])
  })

  test('D9: a running replica continues after a restart, and the transaction that was cut off aborts', async () => {
    const app = await servers.deployment(driver)
    const server = await servers.deciding(driver)
    const replica = new ReplicaProcess(app)
    const before = await replica.book(1)
    const { resume } = await replica.stallAt('client.prepare.voted', booking(2))
    await server.restart()
    expect(await failure(resume())).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
    await replica.book(3, { attempts: 10 })
    expect(await replica.outcome(before)).toBe('committed')
    expect(replica.warnings.join()).not.toMatch(/failed over/)
    // Its claims are valid, so nobody needs an operator after it dies.
    await replica.dieAt('client.prepare.voted', booking(4))
    new ReplicaProcess(app)
    await expectSettled(app, [1, 3])
  })

  test('D10: the commit row is kept while another database is down, whose branch commits when it is back', async () => {
    const app = await servers.deployment(driver)
    const server = await servers.preparing()
    const txid = await new ReplicaProcess(app).dieAt('client.decision.heard', booking(1))
    await server.kill()
    await ages(txid)
    const replica = new ReplicaProcess(app, { keepMs: 1_000 })
    expect(await replica.resolve()).toMatchObject({ unavailable: ['hotels'], deleted: 0 })
    await server.restart()
    await replica.resolve()
    await expectSettled(app, [1])
    expect([await app.decisions(), await replica.outcome(txid)]).toEqual([[], 'forgotten'])
  })

  test('D11: if one recovering replica dies and the next stalls, a third ends the branch', async () => {
    const app = await servers.deployment(driver)
    const txid = await new ReplicaProcess(app).dieAt('client.decision.heard', booking(1))
    await new ReplicaProcess(app).reach('database.commit.before-send', 'die')
    // This one holds the lock of the commit row.
    const relay = await Relay.before(app.flightsUrl)
    const holding = relay.hold('SELECT txid, committed')
    const stalled = new ReplicaProcess(app, { urls: { flights: relay.url } })
    const read = await holding
    stalled.stall()
    expect(await app.prepared()).toBe(1)
    new ReplicaProcess(app)
    await expectSettled(app, [1])
    await read.deliver()
    expect(await stalled.resume(stalled.outcome(txid))).toBe('committed')
  })

  test('D11: if a cleaner dies before its DELETE, the answers stay true and another one deletes the row', async () => {
    const app = await servers.deployment(driver)
    const replica = new ReplicaProcess(app)
    const txid = await replica.book(1)
    await ages(txid)
    const relay = await Relay.before(app.flightsUrl)
    const cleaner = new ReplicaProcess(app, { urls: { flights: relay.url }, keepMs: 1_000 })
    const holding = relay.hold('DELETE ')
    void cleaner.resolve()
    const deletion = await holding
    await cleaner.process.kill()
    expect(await replica.outcome(txid)).toBe('committed')
    await deletion.deliver()
    const next = new ReplicaProcess(app, { keepMs: 1_000 })
    await expect.poll(async () => (await next.resolve()).deleted).toBe(1)
    expect(await replica.outcome(txid)).toBe('forgotten')
  })

  test('D12: a replica ends the branches that it knows, and keeps the commit row for the others', async () => {
    const app = await servers.deployment(driver)
    const urls = { cars: await servers.database('pg', await servers.preparing()) }
    const cars = connect('pg', urls.cars, 'cars')
    const everywhere = booking(1, ['flights', 'hotels', 'cars'])
    await ages(await new ReplicaProcess(app, { urls }).dieAt('client.decision.heard', everywhere))
    expect(await new ReplicaProcess(app, { keepMs: 1_000 }).resolve()).toMatchObject({ inDoubt: [], deleted: 0 })
    expect([await app.bookings(), await idsIn(cars)]).toEqual([[[1], [1]], []])
    expect(await new ReplicaProcess(app, { urls, keepMs: 1_000 }).resolve()).toMatchObject({ deleted: 1 })
    expect(await idsIn(cars)).toEqual([1])
  })

  test('D13: while no replica runs a branch keeps its locks, and one call of resolve() frees them', async () => {
    const app = await servers.deployment(driver)
    await new ReplicaProcess(app).dieAt('client.prepare.voted', booking(1))
    const insert = () => app.hotels.query('SET LOCAL lock_timeout = 1000; INSERT INTO bookings (id) VALUES (1)')
    await expect(insert()).rejects.toThrow(/lock timeout/)
    const job = new ReplicaProcess(app)
    expect(await job.resolve()).toMatchObject({ inDoubt: [], unavailable: [] })
    await job.process.kill()
    await insert()
  })
})

describe('a script that never calls close()', { tags: ['slow'] }, () => {
  testEach(DRIVERS, (driver) => perDialect(driver))(
    'exits when it has ended its pools, with %s deciding',
    async (driver) => {
      const app = await servers.deployment(driver)
      const script = new ReplicaProcess(app)
      await script.book(1)
      await script.ask({ kind: 'endPools' })
      script.process.child.stdin.end()
      await script.process.outputAt(0)
      await expectSettled(app, [1])
    },
  )

  test('exits when its pools of pg are idle, even beside a branch that waits for an operator', async () => {
    const app = await servers.deployment('pg')
    const foreign = '01900000-0000-7000-8000-000000000000'
    await app.leavePrepared(foreign, 2)
    const script = new ReplicaProcess(app)
    await script.book(1)
    expect((await script.resolve()).inDoubt).toMatchObject([{ reason: 'foreign' }])
    script.process.child.stdin.end()
    await expect.poll(() => script.process.child.exitCode).toBe(0)
    await app.hotels.query(`ROLLBACK PREPARED 'cdt_decide-in_${foreign}_9'`)
  })
})
