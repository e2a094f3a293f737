// @module-tag slow
import { fileURLToPath } from 'node:url'
import type pg from 'pg'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { quiet } from '../../lab/support/saga/application.ts'
import { sleep, systemClock } from '../../src/base/index.ts'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { Refused, Sagas } from '../../src/workflows/saga/index.ts'
import { Signal } from '../../src/workflows/saga/signal.ts'
import { Relay } from '../deciding-database/relay.support.ts'
import { testFolder, testPool } from '../support/fixtures.support.ts'
import { program } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

const servers = new LocalServers()
let server: LocalServer
beforeAll(async () => {
  server = await servers.startPostgres()
})
afterAll(() => servers.close())

async function createDatabase(name: string): Promise<string> {
  await testPool({ connectionString: server.url() }).query(`create database ${name}`)
  return server.url(name)
}

/** An application whose journal is in the first of these databases. */
async function application(...resources: ReturnType<typeof postgres<pg.Pool>>[]) {
  const concordat = await Concordat.embedded({ data: testFolder(), resources, logger: quiet })
  const trips = new Sagas(concordat, { name: 'test', database: resources[0]!, create: true, logger: quiet })
  onTestFinished(() => trips.close().then(() => concordat.close()))
  return trips
}

test('S20: a compensation waits for the prepared branch of its step', async () => {
  const relay = await Relay.before(await createDatabase('s20b'))
  const holding = relay.hold('COMMIT PREPARED')
  const flights = postgres(testPool({ connectionString: await createDatabase('s20a') }), { name: 'flights' })
  const hotels = postgres(testPool({ connectionString: relay.url }), { name: 'hotels' })
  await hotels.query('create table nights (guest text)')
  const trips = await application(flights, hotels)
  const trip = trips.define('trip', async (saga, _: object) => {
    await saga.step('night', () => hotels.query("insert into nights values ('Ann')").then(() => {}), {
      compensate: () => hotels.query('delete from nights'),
    })
    throw new Refused('declined')
  })
  await trips.start()
  const ended = trip.run('1', {}, { waitMs: Number.POSITIVE_INFINITY }).catch(({ code }) => code)
  const held = await holding
  // Longer than a transaction waits for phase two.
  await sleep(systemClock, 7_000)
  await held.deliver()
  expect(await ended).toBe('SAGA_COMPENSATED')
  expect((await hotels.query('select * from nights')).rows).toEqual([])
})

test('S21: a step with two attempts kills two processes', async () => {
  program()
  const env = { FLIGHTS: await createDatabase('s21'), DATA: testFolder() }
  const start = () => TestProcess.node([fileURLToPath(new URL('deadly-application.mjs', import.meta.url))], { env })
  expect([await start().ended, await start().ended]).toEqual(['SIGKILL', 'SIGKILL'])
  const third = start()
  await third.ended
  expect(third.stdout).toBe('SAGA_COMPENSATED\n')
})

test('S22: a function that renders a letter beside its event goes on to mail it', async () => {
  const trips = await application(
    postgres(testPool({ connectionString: await createDatabase('s22') }), { name: 'flights' }),
  )
  const mailed = new Signal()
  const claim = trips.define('claim', async (saga, _: object) => {
    const approval = saga.event('approved')
    await sleep(systemClock, 400)
    await saga.call('mail', () => mailed.fire())
    return await approval
  })
  await trips.start()
  await outside(() => claim.begin('1', {}))
  await mailed.fired
  await outside(() => claim.tell('1', 'approved', 'Ann'))
  expect(await claim.run('1', {})).toBe('Ann')
})

test('the heartbeat goes on while steps want every connection of the pool', async () => {
  const connectionString = await createDatabase('small')
  const flights = postgres(testPool({ connectionString, max: 2 }), { name: 'flights' })
  const trips = await application(flights)
  const [started, released] = [new Signal(), new Signal()]
  const report = trips.define('report', (saga, _: object) =>
    saga.step(
      'sum',
      () =>
        flights
          .query('select 1')
          .then(() => started.fire())
          .then(() => released.fired),
      { timeoutMs: 600_000 },
    ),
  )
  await trips.start()
  const ran = Promise.all(['1', '2'].map((id) => report.run(id, {}, { waitMs: Number.POSITIVE_INFINITY })))
  await started.fired
  const direct = testPool({ connectionString })
  const beats = new Set<string>()
  const countBeats = async (): Promise<number> =>
    beats.add((await direct.query("select seen_ms from concordat_saga_runner where id not like '%#%'")).rows[0].seen_ms)
      .size
  await expect.poll(countBeats).toBeGreaterThan(3)
  released.fire()
  await ran
})
