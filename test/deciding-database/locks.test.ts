import { afterAll, describe, expect, test } from 'vitest'
import { failure } from '../support/fixtures.support.ts'
import type { Statement } from './application.support.ts'
import { connect, Deployment, type Driver, eachDialect, isPostgres, Servers } from './deployment.support.ts'
import { booking, ReplicaProcess } from './replica-process.support.ts'
import { expectSettled, idsIn, lockWaitsIn } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

const HOT: Statement = ['hotels', 'UPDATE bookings SET guest = guest + 1 WHERE id = 0']
const LOCK: Statement = ['flights', 'SELECT id FROM bookings WHERE id = 0 FOR UPDATE']

/** Both databases have the row 0, and the deciding one can prepare. */
async function withHotRow(driver: Driver): Promise<Deployment> {
  const preparing = await servers.preparing()
  const flightsUrl = await servers.database(driver, isPostgres(driver) ? preparing : await servers.deciding(driver))
  const app = new Deployment(driver, flightsUrl, await servers.database('pg', preparing))
  for (const { query } of [app.flights, app.hotels]) await query('INSERT INTO bookings VALUES (0, 0)')
  return app
}

eachDialect()('%s decides', (driver) => {
  test('a replica recovers while all the sessions that its transactions may take wait for a dead one', async () => {
    const app = await withHotRow(driver)
    const dying = new ReplicaProcess(app)
    await dying.stallAt('client.prepare.voted', [HOT, ...booking(9)])
    const replica = new ReplicaProcess(app, { max: 4 })
    const ids = [1, 2, 3, 4, 5, 6, 7, 8]
    const results = ids.map((id) => replica.transaction([...booking(id), HOT], { attempts: 10 }))
    await expect.poll(() => lockWaitsIn(app.hotels)).toBe(3)
    await dying.process.kill()
    await Promise.all(results)
    await expectSettled(app, [0, ...ids])
    expect(await app.hotels.query('SELECT guest FROM bookings WHERE id = 0')).toEqual([{ guest: ids.length }])
  })

  test('a transaction gets a session for its commit row while those that wait for its locks fill the pool', async () => {
    const app = await withHotRow(driver)
    const urls = { cars: await servers.database('pg', await servers.preparing()) }
    const cars = connect('pg', urls.cars, 'cars')
    await cars.query(`BEGIN; INSERT INTO bookings (id) VALUES (9); PREPARE TRANSACTION 'gate_${driver}'`)
    // Its pool in `hotels` is larger than that in `flights`.
    const replica = new ReplicaProcess(app, { urls, max: 8, decidingMax: 3 })
    const holder = replica.transaction([HOT, ...booking(9, ['cars'])])
    await expect.poll(() => lockWaitsIn(cars)).toBe(1)
    const waiters = [1, 2].map((id) => replica.transaction([...booking(id), HOT]))
    await expect.poll(() => lockWaitsIn(app.hotels)).toBe(2)
    await cars.query(`ROLLBACK PREPARED 'gate_${driver}'`)
    await expect.poll(() => idsIn(cars)).toEqual([9])
    await Promise.all([holder, ...waiters])
    await expectSettled(app, [0, 1, 2])
  })

  test('a branch that only locks in the deciding database keeps its lock until the others have committed', async () => {
    const app = await withHotRow(driver)
    const lockAtOnce = () => app.flights.query(`${LOCK[1]} NOWAIT`)
    const replica = new ReplicaProcess(app)
    const { resume } = await replica.stallAt('database.commit.before-send', [LOCK, ...booking(1, ['hotels'])])
    expect([await app.decisions(), await idsIn(app.hotels)]).toEqual([['commit'], [0]])
    await expect(lockAtOnce()).rejects.toThrow(/lock/i)
    await resume()
    await lockAtOnce()
    expect(await idsIn(app.hotels)).toEqual([0, 1])
  })

  test.each([
    ['client.prepare.voted', [0]],
    ['client.decision.heard', [0, 1]],
  ] as const)('recovery frees the lock of such a branch if its replica dies at %s', async (point, ids) => {
    const app = await withHotRow(driver)
    await new ReplicaProcess(app).dieAt(point, [LOCK, ...booking(1, ['hotels'])])
    await new ReplicaProcess(app).transaction([LOCK])
    await expect.poll(() => app.prepared()).toBe(0)
    // MySQL frees a branch's locks before it stops listing the branch.
    await expect.poll(() => app.flights.resource.inDoubt.list()).toEqual([])
    expect(await idsIn(app.hotels)).toEqual(ids)
  })

  test('serializable transactions on different rows get no conflicts from the decision tables', async () => {
    const app = await servers.deployment(driver)
    const options = { isolation: { flights: 'serializable', hotels: 'serializable' } } as const
    const { txid, resume } = await new ReplicaProcess(app).stallAt('client.prepare.voted', booking(1), options)
    const other = new ReplicaProcess(app, { keepMs: 1_000 })
    await Promise.all([2, 3, 4].map((id) => other.book(id, options)))
    expect((await other.resolve()).inDoubt).toMatchObject([{ txid, reason: 'running' }])
    await resume()
    await expectSettled(app, [1, 2, 3, 4])
  })
})

describe('PostgreSQL', { tags: ['slow'] }, () => {
  test('D7: if COMMIT is refused with a serialization failure, the prepared branch is rolled back', async () => {
    const app = await servers.deployment('pg')
    const skewed = (id: number): Statement[] => [['flights', 'SELECT count(*) FROM bookings'], ...booking(id)]
    const options = { isolation: { flights: 'serializable' } } as const
    const { resume } = await new ReplicaProcess(app).stallAt('client.prepare.voted', skewed(1), options)
    await new ReplicaProcess(app).transaction(skewed(2), options)
    expect(await failure(resume())).toMatchObject({
      code: 'TXN_ABORTED',
      retryable: true,
      message: expect.stringContaining('could not serialize'),
    })
    await expectSettled(app, [2])
  })

  test('with a settle pool, a replica recovers while queries outside of transactions fill its pool', async () => {
    const app = await withHotRow('pg')
    const dying = new ReplicaProcess(app)
    await dying.stallAt('client.prepare.voted', [HOT, ...booking(1)])
    const replica = new ReplicaProcess(app, { max: 2, settle: { hotels: app.hotelsUrl } })
    const results = [1, 2, 3].map(() => replica.ask({ kind: 'query', statement: HOT }))
    await expect.poll(() => lockWaitsIn(app.hotels)).toBe(2)
    await dying.process.kill()
    await Promise.all(results)
    await expectSettled(app, [0])
  })
})
