// @module-tag slow
// A young transaction sends its commit row together with COMMIT, if `pg` reaches the deciding database.
import { tracingChannel } from 'node:diagnostics_channel'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { needsOf } from '../../lab/support/base/tags.ts'
import { type Clock, systemClock } from '../../src/base/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { Servers } from './deployment.support.ts'
import { Relay } from './relay.support.ts'
import { expectSettled } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

/** A replica behind relays. Its time passes only when the test says so, and its own recovery finds nothing. */
async function setUp() {
  const app = await servers.deployment('pg')
  const [toFlights, toHotels] = [await Relay.before(app.flightsUrl), await Relay.before(app.hotelsUrl)]
  const time = { nowMs: 0 }
  const clock = { ...systemClock, monotonicMs: () => time.nowMs }
  const replica = app.replica({ flightsUrl: toFlights.url, hotelsUrl: toHotels.url, clock, timeoutMs: 600_000 })
  replica.hotels.resource.inDoubt.list = async () => []
  await replica.book(0)
  const hasRow = async (): Promise<boolean> => {
    const locks = `SELECT 1 FROM pg_locks JOIN pg_database ON oid = database
      WHERE datname = current_database() AND relation = 'concordat_decision'::regclass AND mode = 'RowExclusiveLock'`
    return (await app.flights.query(locks)).length > 0
  }
  /** Runs `work` while PREPARE is on its way. */
  const whileVoting = async <T>(transaction: () => Promise<T>, work: () => Promise<unknown>): Promise<T> => {
    const holding = toHotels.hold('PREPARE TRANSACTION')
    const result = transaction()
    result.catch(() => {})
    const prepare = await holding
    await work()
    await prepare.deliver()
    return result
  }
  const inBoth = (id: number, work: (txid: string) => unknown): Promise<string> =>
    replica.concordat.transaction(async ({ txid }) => {
      await replica.hotels.book(id)
      await replica.flights.book(id)
      await work(txid)
      return txid
    })
  return { app, replica, time, toFlights, hasRow, whileVoting, inBoth }
}

test('the row is inserted by the message that commits, and a lost answer is recovered', async () => {
  const { app, replica, toFlights, hasRow } = await setUp()
  const [result, commit] = [replica.book(1), await toFlights.hold('\x07hotels,')]
  expect([await hasRow(), await app.prepared()]).toEqual([false, 1])
  const delivering = commit.deliver()
  commit.cutClient()
  await delivering
  expect(await app.replica().concordat.outcome(await result)).toBe('committed')
  await expectSettled(app, [0, 1])
})

test('P2: an inquiry that comes first aborts the transaction, and its COMMIT has no effect', async () => {
  const { app, inBoth } = await setUp()
  const other = app.replica()
  const aborted = inBoth(1, async (txid) =>
    expect(await other.concordat.outcome(txid, { presumeAbort: 'always' })).toBe('aborted'),
  )
  expect(await failure(aborted)).toMatchObject({ code: 'TXN_ABORTED', reason: 'presumed', retryable: true })
  await expectSettled(app, [0])
})

test('P9: tables that were emptied since the claim refuse the row, and nothing commits', async () => {
  const { app, inBoth, whileVoting } = await setUp()
  const aborted = whileVoting(
    () => inBoth(1, () => {}),
    () => app.flights.query('TRUNCATE concordat_decision'),
  )
  expect(await failure(aborted)).toMatchObject({ code: 'TXN_ABORTED', reason: 'unavailable', retryable: true })
  await expectSettled(app, [0])
})

test('P1: a deferred constraint in the deciding database aborts both branches', async () => {
  const { app, replica, inBoth } = await setUp()
  await app.flights.query('ALTER TABLE bookings ADD UNIQUE (guest) DEFERRABLE INITIALLY DEFERRED')
  const aborted = inBoth(1, () => replica.flights.query('UPDATE bookings SET guest = 7'))
  expect(await failure(aborted)).toMatchObject({
    reason: 'votedAbort',
    participant: 'flights',
    cause: { code: '23505' },
  })
  await expectSettled(app, [0])
  expect(await app.decisions()).toEqual(['commit'])
})

test('P3: the commit is synchronous, and the row is written whatever role the application has set', async () => {
  const { app, replica, inBoth } = await setUp()
  await app.flights.query(`CREATE ROLE guest;
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
      $$ BEGIN UPDATE bookings SET guest = (current_setting('synchronous_commit') = 'on')::int; RETURN NULL; END $$;
    CREATE TRIGGER note AFTER INSERT ON concordat_decision EXECUTE FUNCTION note()`)
  await inBoth(1, () => replica.flights.query('SET LOCAL synchronous_commit = off; SET LOCAL ROLE guest'))
  expect(await app.flights.query('SELECT guest FROM bookings')).toEqual([{ guest: 1 }, { guest: 1 }])
})

test('if the votes are late, the row is inserted without them, and only once', async () => {
  const { app, replica, time, hasRow, whileVoting } = await setUp()
  await whileVoting(
    () => replica.book(1),
    () => {
      time.nowMs += 150
      return expect.poll(hasRow).toBe(true)
    },
  )
  await expectSettled(app, [0, 1])
  expect(await app.decisions()).toEqual(['commit', 'commit'])
})

test('if the late votes overtake that insert, COMMIT waits for it', async () => {
  const { app, replica, time, toFlights, whileVoting } = await setUp()
  const inserting = toFlights.hold('\x07hotels,')
  const booking = whileVoting(
    () => replica.book(1),
    () => {
      time.nowMs += 150
      return inserting
    },
  )
  await expect.poll(() => app.prepared()).toBe(1)
  await (await inserting).deliver()
  await booking
  await expectSettled(app, [0, 1])
})

test('with full pools, all transactions commit', async () => {
  const app = await servers.deployment('pg')
  const replica = app.replica({ max: 3, timeoutMs: 600_000 })
  const ids = Array.from({ length: 24 }, (_, id) => id)
  await Promise.all(ids.map(replica.book))
  await expectSettled(app, ids)
})

test('an old transaction, and every one after a stall, inserts its row while the others prepare', async () => {
  const { app, replica, time, hasRow, whileVoting, inBoth } = await setUp()
  const inserted = () => expect.poll(hasRow).toBe(true)
  await whileVoting(() => inBoth(1, () => (time.nowMs += 200)), inserted)
  await whileVoting(
    () => replica.book(2),
    () => {
      time.nowMs += 400
      return inserted()
    },
  )
  await whileVoting(() => replica.book(3), inserted)
  await expectSettled(app, [0, 1, 2, 3])
})

test('with MariaDB deciding, a replica that has stalled during a vote prepares only after its insert', {
  tags: [...needsOf('MariaDB')],
}, async () => {
  const app = await servers.deployment('MariaDB')
  const [toFlights, toHotels] = [await Relay.before(app.flightsUrl), await Relay.before(app.hotelsUrl)]
  const time = { nowMs: 0, sweeps: 0 }
  const after: Clock['after'] = (ms, task) => systemClock.after(ms, () => void [task(), ms === 100 && time.sweeps++])
  const clock = { ...systemClock, after, monotonicMs: () => time.nowMs }
  const replica = app.replica({ flightsUrl: toFlights.url, hotelsUrl: toHotels.url, clock, timeoutMs: 600_000 })
  replica.hotels.resource.inDoubt.list = async () => []
  const voting = toHotels.hold('PREPARE TRANSACTION')
  const first = replica.book(1)
  const prepare = await voting
  time.nowMs += 400
  time.sweeps = 0
  await expect.poll(() => time.sweeps).toBeGreaterThan(0)
  await prepare.deliver()
  await first

  const steps: string[] = []
  const onStep = (step: unknown): void => void steps.push((step as { name: string }).name)
  tracingChannel('concordat:step').start.subscribe(onStep)
  onTestFinished(() => void tracingChannel('concordat:step').start.unsubscribe(onStep))
  const inserting = toFlights.hold("true, 'hotels,', 0")
  const second = replica.book(2)
  const insert = await inserting
  expect(steps).not.toContain('concordat.prepare')
  await insert.deliver()
  await second
  expect(steps).toContain('concordat.prepare')
  await expectSettled(app, [1, 2])
})
