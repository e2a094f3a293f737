// The rows of docs/internals/deciding-database.md in which an application or a connection fails.
import { afterAll, describe, expect, test } from 'vitest'
import { failure } from '../support/fixtures.support.ts'
import { connect, eachDialect, Servers } from './deployment.support.ts'
import { Relay } from './relay.support.ts'
import { booking, ReplicaProcess } from './replica-process.support.ts'
import { commitOf, expectSettled, idsIn } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const ABORTED = { code: 'TXN_ABORTED', retryable: true }

eachDialect()('%s decides, and a replica is killed', (driver) => {
  test('D1: before PREPARE, the databases roll back', { tags: ['slow'] }, async () => {
    const app = await servers.deployment(driver)
    const txid = await new ReplicaProcess(app).dieAt('client.prepare.before', booking(1))
    expect([await app.prepared(), await app.decisions()]).toEqual([0, []])
    const next = new ReplicaProcess(app)
    await next.book(1)
    expect(await next.outcome(txid)).toBe('aborted')
    await expectSettled(app, [1])
  })

  test('D2: between PREPARE and COMMIT, the next replica writes an abort row and rolls back', {
    tags: ['slow'],
  }, async () => {
    const app = await servers.deployment(driver)
    const txid = await new ReplicaProcess(app).dieAt('client.prepare.voted', booking(1))
    expect(await app.prepared()).toBe(1)
    const next = new ReplicaProcess(app)
    await expectSettled(app, [])
    expect([await app.decisions(), await next.outcome(txid)]).toEqual([['abort'], 'aborted'])
  })

  test('D2, D3: while COMMIT is on its way, its arrival decides', { tags: ['slow'] }, async () => {
    const app = await servers.deployment(driver)
    const relay = await Relay.before(app.flightsUrl)
    const dying = new ReplicaProcess(app, { urls: { flights: relay.url } })
    const holding = relay.hold(commitOf(driver))
    const { txid, resume } = await dying.stallAt('database.one-phase.before-send', booking(1))
    // The crash point after sending comes too early for postgres.js, which writes in a later tick.
    resume().catch(() => {})
    const commit = await holding
    await dying.process.kill()
    const next = new ReplicaProcess(app)
    expect((await next.resolve()).inDoubt).toMatchObject([{ txid, reason: 'running' }])
    expect(await next.outcome(txid)).toBe('unknown')
    await commit.deliver()
    await next.resolve()
    await expectSettled(app, [1])
  })

  test('D3: after COMMIT, the next replica commits the prepared branch', async () => {
    const app = await servers.deployment(driver)
    const txid = await new ReplicaProcess(app).dieAt('client.decision.heard', booking(1))
    expect([await app.bookings(), await app.prepared()]).toEqual([[[1], []], 1])
    const next = new ReplicaProcess(app)
    await expectSettled(app, [1])
    expect([await next.outcome(txid), next.warnings]).toEqual(['committed', []])
  })
})

describe('MariaDB is one of the databases that prepare', { tags: ['slow', 'mariadb'] }, () => {
  test.each([
    ['D2', 'client.prepare.voted', []],
    ['D3', 'client.decision.heard', [1]],
    ['D3', 'client.branch.settled', [1]],
  ] as const)('%s: a replica is killed at %s, and all three databases agree', async (_row, point, ids) => {
    const app = await servers.deployment('pg')
    const urls = { cars: await servers.database('MariaDB', await servers.deciding('MariaDB')) }
    const cars = connect('MariaDB', urls.cars, 'cars')
    await new ReplicaProcess(app, { urls }).dieAt(point, booking(1, ['flights', 'hotels', 'cars']))
    new ReplicaProcess(app, { urls })
    await expect.poll(() => cars.resource.inDoubt.list()).toEqual([])
    await expectSettled(app, ids)
    expect(await idsIn(cars)).toEqual(ids)
  })

  test('D5: its branch stays prepared while the session of the stalled replica is open', async () => {
    const app = await servers.deployment('pg')
    const urls = { cars: await servers.database('MariaDB', await servers.deciding('MariaDB')) }
    const stalled = new ReplicaProcess(app, { urls })
    const { txid } = await stalled.stallAt('client.decision.heard', booking(1, ['flights', 'cars']))
    const other = new ReplicaProcess(app, { urls })
    expect((await other.resolve()).inDoubt).toMatchObject([{ txid, resource: 'cars', reason: 'running' }])
    await stalled.process.kill()
    await expect.poll(async () => (await other.resolve()).inDoubt).toEqual([])
    expect(await idsIn(connect('MariaDB', urls.cars, 'cars'))).toEqual([1])
  })
})

eachDialect()('%s decides', (driver) => {
  test('D4: a replica that stalls before its insert is aborted, and its insert is refused', async () => {
    const app = await servers.deployment(driver)
    const relay = await Relay.before(app.flightsUrl)
    const slow = new ReplicaProcess(app, { urls: { flights: relay.url } })
    // With `pg` the name is a parameter, behind its length.
    const holding = relay.hold(driver === 'pg' ? '\x07hotels,' : `true, 'hotels,', 0`)
    const result = slow.book(1)
    const insert = await holding
    await expect.poll(async () => (await app.prepared()) + (await app.decisions()).length).toBeGreaterThan(0)
    slow.stall()
    new ReplicaProcess(app)
    await expectSettled(app, [])
    await insert.deliver()
    expect(await failure(slow.resume(result))).toMatchObject({ ...ABORTED, reason: 'presumed' })
    await expectSettled(app, [])
  })

  test('D5: a replica that stalls after its insert is protected by that row, and commits when it wakes', async () => {
    const app = await servers.deployment(driver)
    const { txid, resume } = await new ReplicaProcess(app).stallAt('client.prepare.voted', booking(1))
    const other = new ReplicaProcess(app)
    expect((await other.resolve()).inDoubt).toMatchObject([{ txid, reason: 'running' }])
    expect(await other.outcome(txid)).toBe('unknown')
    await resume()
    await expectSettled(app, [1])
  })

  test('D5: after its deadline the database ends its session, and the transaction is aborted', async () => {
    const app = await servers.deployment(driver)
    const slow = new ReplicaProcess(app)
    const { txid, resume } = await slow.stallAt('database.one-phase.before-send', booking(1), { timeoutMs: 5_000 })
    const other = new ReplicaProcess(app)
    // Waits for the locks in both databases.
    await other.book(1)
    expect(await other.outcome(txid)).toBe('aborted')
    expect(await failure(resume())).toMatchObject(ABORTED)
    await expectSettled(app, [1])
  })

  test('D6: if COMMIT or its answer is lost, the caller gets the true outcome', async () => {
    const app = await servers.deployment(driver)
    const relay = await Relay.before(app.flightsUrl)
    const replica = new ReplicaProcess(app, { urls: { flights: relay.url } })
    const [committed, first] = [replica.book(1), await relay.hold(commitOf(driver))]
    first.cutClient()
    await first.deliver()
    expect(await replica.outcome(await committed)).toBe('committed')
    const [aborted, second] = [replica.book(2), await relay.hold(commitOf(driver))]
    second.lose()
    expect(await failure(aborted)).toMatchObject(ABORTED)
    await expectSettled(app, [1])
  })

  test('D6, P8: while COMMIT may still arrive the outcome is unknown, and the branch follows it later', async () => {
    const app = await servers.deployment(driver)
    const relay = await Relay.before(app.flightsUrl)
    const replica = new ReplicaProcess(app, { urls: { flights: relay.url } })
    const [result, commit] = [replica.book(1), await relay.hold(commitOf(driver))]
    commit.cutClient()
    expect(await failure(result)).toMatchObject({ code: 'TXN_OUTCOME_UNKNOWN' })
    expect(await app.prepared()).toBe(1)
    await commit.deliver()
    await expectSettled(app, [1])
  })

  test('D7: if a vote or the insert is refused, everything is rolled back', async () => {
    const app = await servers.deployment(driver)
    const replica = new ReplicaProcess(app)
    await app.hotels.query('ALTER TABLE bookings ADD UNIQUE (guest) DEFERRABLE INITIALLY DEFERRED')
    const twice = replica.transaction([...booking(1), ['hotels', 'INSERT INTO bookings VALUES (2, 7), (3, 7)']])
    expect(await failure(twice)).toMatchObject({ code: 'TXN_ABORTED', participant: 'hotels' })
    await app.flights.query('ALTER TABLE concordat_decision ADD CHECK (NOT committed)')
    expect(await failure(replica.book(1))).toMatchObject({ code: 'TXN_ABORTED', participant: 'flights' })
    await expectSettled(app, [])
    expect(await app.decisions()).not.toContain('commit')
  })

  test('D8: a PREPARE that arrives after the abort is rolled back by a later scan', async () => {
    const app = await servers.deployment(driver)
    const relay = await Relay.before(app.hotelsUrl)
    const holding = relay.hold('PREPARE TRANSACTION')
    const txid = await new ReplicaProcess(app, { urls: { hotels: relay.url } }).dieAt(
      'database.prepare.sent',
      booking(1),
    )
    const asking = new ReplicaProcess(app)
    await expect.poll(() => asking.outcome(txid)).toBe('aborted')
    await asking.process.kill()
    await (await holding).deliver()
    await expect.poll(() => app.prepared()).toBe(1)
    new ReplicaProcess(app)
    await expectSettled(app, [])
  })
})
