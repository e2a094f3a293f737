// @module-tag slow
import { createHash } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import pg from 'pg'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { standbyOf } from '../../lab/support/databases/standby.ts'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Sagas } from '../../src/workflows/saga/index.ts'
import { testPool } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { until } from '../support/waiting.support.ts'

const servers = new LocalServers()
let [flightsServer, hotelsServer]: LocalServer[] = []
beforeAll(async () => {
  ;[flightsServer, hotelsServer] = await Promise.all([servers.startPostgres(), servers.startPostgres()])
})
afterAll(() => servers.close())

const quiet = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }

/** Ends a server as a crash would. It runs again when the test has ended. */
async function crash(server: LocalServer): Promise<void> {
  onTestFinished(async () => {
    if (server.pid === undefined) await server.restart()
  })
  await server.kill()
}

/** An application with databases of its own, and a way to begin the same application again. */
async function prepare(name: string, fleet?: Fleet, token?: string) {
  const open = async (server: LocalServer) => {
    const admin = new pg.Client(server.url())
    await admin.connect()
    await admin.query(`create database ${name}`)
    await admin.end()
    const pool = testPool({ connectionString: server.url(name) })
    const database = postgres(pool, { name: server === flightsServer ? 'flights' : 'hotels' })
    await database.query('create table booked (what text)')
    const book = (what: string) => database.query('insert into booked values ($1)', [what]).then(() => undefined)
    const free = (what: string) => database.query('delete from booked where what = $1', [what])
    const booked = async () => (await database.query('select what from booked')).rows.map(({ what }) => what)
    return { database, book, free, booked }
  }
  const [flights, hotels] = [await open(flightsServer!), await open(hotelsServer!)]
  const dataDir = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  const resources = [flights.database, hotels.database]
  const concordat =
    fleet === undefined
      ? await Concordat.embedded({ data: dataDir, resources, logger: quiet })
      : new Concordat({
          coordinators: fleet.addresses,
          cluster: fleet.cluster,
          logger: quiet,
          ...(token && { token }),
        })
  onTestFinished(async () => {
    await concordat.close()
    rmSync(dataDir, { recursive: true, force: true })
  })
  const application = (): Sagas => {
    const trips = new Sagas(concordat, { name: 'test', database: flights.database, create: true, logger: quiet })
    onTestFinished(() => trips.close())
    return trips
  }
  return { flights, hotels, application }
}

/** The databases of `prepare`, for a coordinator. */
function configured(name: string) {
  return [
    { name: 'flights', kind: 'postgres', url: flightsServer!.url(name) },
    { name: 'hotels', kind: 'postgres', url: hotelsServer!.url(name) },
  ]
}

test('S7: while the database of the sagas is away none begins, a running one waits, and its caller hears that', async () => {
  const { flights, application } = await prepare('s7')
  const trips = application()
  let [isCalled, answer] = [false, (): void => {}]
  const trip = trips.define('trip', async (saga, _: object) => {
    await saga.call('pay', () => {
      isCalled = true
      return new Promise<void>((resolve) => {
        answer = resolve
      })
    })
    await saga.step('seat', () => flights.book('seat'))
  })
  await trips.start()
  const first = expect(trip.run('one', {}, { waitMs: 3_000 })).rejects.toMatchObject({ code: 'SAGA_PENDING' })
  await until('it pays', () => isCalled)
  await crash(flightsServer!)
  answer()
  await expect(outside(() => trip.begin('two', {}))).rejects.toThrow()
  await first
  await flightsServer!.restart()
  // The call may come again, because its receipt could not be written.
  await until('it is booked', async () => {
    answer()
    return (await flights.booked().catch(() => [])).length === 1
  })
  expect(await trip.run('one', {})).toBeUndefined()
  expect((await trips.list()).map(({ id }) => id)).toEqual(['one'])
})

test('S8: while the database of a step is away its saga waits, and turns back at its deadline; others go on', async () => {
  const { flights, hotels, application } = await prepare('s8')
  const trips = application()
  const book = (deadlineMs?: number) =>
    trips.define(
      `trip within ${deadlineMs}`,
      async (saga, word: string) => {
        await saga.step('seat', () => flights.book(word), { compensate: () => flights.free(word) })
        if (word !== 'seat only')
          await saga.step('room', () => hotels.book(word), { compensate: () => hotels.free(word) })
      },
      deadlineMs === undefined ? {} : { deadlineMs },
    )
  const [patient, hurried] = [book(), book(2_000)]
  await trips.start()
  await crash(hotelsServer!)
  await outside(() => patient.begin('1', 'patient'))
  await expect(hurried.run('1', 'hurried')).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
  expect(await patient.run('2', 'seat only')).toBeUndefined()
  await hotelsServer!.restart()
  expect(await patient.run('1', 'patient')).toBeUndefined()
  expect((await flights.booked()).sort()).toEqual(['patient', 'seat only'])
  expect(await hotels.booked()).toEqual(['patient'])
})

test('S9: without coordinators, steps in the database of the sagas go on, and others wait for them', async () => {
  const fleet = await Fleet.prepare({ size: 1, config: { resources: configured('s9') } })
  const { flights, hotels, application } = await prepare('s9', fleet)
  const trips = application()
  const trip = trips.define('trip', async (saga, _: object) => {
    await saga.step('seat', () => flights.book('seat'))
    await saga.step('room', () => hotels.book('room'))
  })
  await trips.start()
  await outside(() => trip.begin('1', {}))
  await until('the seat is booked', async () => (await flights.booked()).length === 1)
  await expect(trip.run('1', {}, { waitMs: 500 })).rejects.toMatchObject({ code: 'SAGA_PENDING' })
  expect(await hotels.booked()).toEqual([])
  fleet.startAll()
  expect(await trip.run('1', {}, { waitMs: 200_000 })).toBeUndefined()
  expect([await flights.booked(), await hotels.booked()]).toEqual([['seat'], ['room']])
})

test('while the coordinators refuse the token, a step waits and uses up no attempts', async () => {
  const fleet = await Fleet.prepare({ size: 1, config: { resources: configured('refused'), access: { tokens: [] } } })
  fleet.startAll()
  await fleet.leader()
  const { hotels, application } = await prepare('refused', fleet, 'new')
  const trips = application()
  let runs = 0
  const trip = trips.define('trip', async (saga, _: object) => {
    const book = (): Promise<void> => hotels.book(`room ${++runs}`)
    await saga.step('room', book, { attempts: 1 })
  })
  await trips.start()
  await outside(() => trip.begin('1', {}))
  await expect.poll(() => runs).toBeGreaterThan(2)
  const sha256 = createHash('sha256').update('new').digest('hex')
  fleet.rewrite(1, { access: { tokens: [{ name: 'shop', role: 'application', sha256 }] } })
  expect(await trip.run('1', {}, { waitMs: 200_000 })).toBeUndefined()
  expect(await hotels.booked()).toHaveLength(1)
})

test('S11: a saga that is cancelled during a step leaves nothing of it', async () => {
  const { flights, application } = await prepare('s11')
  const trips = application()
  const trip = trips.define('trip', async (saga, _: object) => {
    await saga.step('seat', () => flights.book('seat'), { compensate: () => flights.free('seat') })
    await saga.step(
      'meal',
      async () => {
        await flights.book('meal')
        expect(await outside(() => trip.cancel('1', 'the guest is ill'))).toBe(true)
      },
      { compensate: () => flights.free('meal') },
    )
  })
  await trips.start()
  await expect(trip.run('1', {})).rejects.toMatchObject({ cause: { message: 'the guest is ill' } })
  expect(await flights.booked()).toEqual([])
})

test('S14: a standby that takes over without the last commits has lost a step with its receipt, and it is done again', async () => {
  const { flights, application } = await prepare('s14')
  const trips = application()
  const trip = trips.define('trip', async (saga, _: object) => {
    await saga.event('go')
    await saga.step('seat', () => flights.book('seat'))
    await saga.event('end')
  })
  await trips.start()
  const waits = (): Promise<boolean> =>
    until('it waits', async () => (await trips.list({ state: 'waiting' }).catch(() => [])).length === 1)
  await outside(() => trip.begin('1', {}))
  await waits()
  const { rows } = await flights.database.query('show data_directory')
  const replace = await standbyOf(flightsServer!, String(rows[0]?.data_directory))
  await until('it is told', () => outside(() => trip.tell('1', 'go')).catch(() => false))
  await until('it is booked', async () => (await flights.booked().catch(() => [])).length === 1)
  await waits()
  await replace('takesOver')
  await until('the booking is lost', async () => (await flights.booked().catch(() => ['?'])).length === 0)
  await until('it is told again', () => outside(() => trip.tell('1', 'go')).catch(() => false))
  await outside(() => trip.tell('1', 'end'))
  expect(await trip.run('1', {})).toBeUndefined()
  expect(await flights.booked()).toEqual(['seat'])
})

test('S15: a saga that two processes begin at the same time runs once', async () => {
  const { flights, application } = await prepare('s15')
  const definitions = [application(), application()].map((trips) => ({
    trips,
    trip: trips.define('trip', async (saga, seat: number) => {
      await saga.step('seat', () => flights.book(`seat ${seat}`))
      return seat
    }),
  }))
  for (const { trips } of definitions) await trips.start()
  const runs = definitions.flatMap(({ trip }) => [trip.run('1', 7), trip.run('1', 7)])
  expect(await Promise.all(runs)).toEqual([7, 7, 7, 7])
  expect(await flights.booked()).toEqual(['seat 7'])
  await expect(definitions[1]!.trip.run('1', 8)).rejects.toMatchObject({ code: 'SAGA_OTHER_INPUT' })
})
