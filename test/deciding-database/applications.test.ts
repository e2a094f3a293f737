import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { MeterProvider, MetricReader } from '@opentelemetry/sdk-metrics'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { Concordat } from '../../src/client/index.ts'
import { instrument } from '../../src/client/otel/index.ts'
import { inbox, outbox } from '../../src/workflows/messages/index.ts'
import { Refused, sagas } from '../../src/workflows/saga/index.ts'
import { Fleet } from '../support/fleet.support.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { connect, Deployment, eachDialect, Servers } from './deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

test('the README’s first example runs as written, and exits by itself', { tags: ['mariadb'] }, async () => {
  program()
  const example = /```js\n(.*?)```/s.exec(readFileSync(join(root, 'README.md'), 'utf8'))![1]!
  const FLIGHTS_URL = await servers.database('pg', await servers.deciding('pg'))
  const HOTELS_URL = await servers.database('MariaDB', await servers.deciding('MariaDB'))
  await TestProcess.node(['--input-type=module', '-e', example], { env: { FLIGHTS_URL, HOTELS_URL } }).outputAt(0)
  expect(await connect('pg', FLIGHTS_URL, 'flights').query('SELECT * FROM seats')).toEqual([{ id: 7, guest: 'Ann' }])
  expect(await connect('MariaDB', HOTELS_URL, 'hotels').query('SELECT * FROM nights')).toEqual([
    { room: 101, guest: 'Ann' },
  ])
})

eachDialect()('%s decides', (driver) => {
  test('a saga runs its steps in both databases, and compensates them', async () => {
    const app = await servers.deployment(driver)
    const { concordat, flights, hotels } = app.replica()
    const trips = sagas(concordat, { name: 'test', database: flights.resource, create: true })
    const book = trips.define('book', async (saga, id: number) => {
      for (const [name, { query }] of Object.entries({ flights, hotels })) {
        const compensate = async () => void (await query(`DELETE FROM bookings WHERE id = ${id}`))
        await saga.step(name, async () => void (await query(`INSERT INTO bookings (id) VALUES (${id})`)), {
          compensate,
        })
      }
      if (id === 2) await saga.step('pay', () => Promise.reject(new Refused('declined')))
    })
    await trips.start()
    onTestFinished(() => trips.close())
    await book.run('one', 1)
    await expect(book.run('two', 2)).rejects.toMatchObject({ code: 'SAGA_COMPENSATED' })
    expect([await app.bookings(), await app.prepared()]).toEqual([[[1], [1]], 0])
  })

  test('a message leaves only when the other database has committed too, also if its sender died before that', async () => {
    const app = await servers.deployment(driver)
    const [sender, publisher] = [app.replica(), app.replica()]
    const seen: number[][][] = []
    const publish = async () => void seen.push(await app.bookings())
    const events = outbox(sender.concordat, { database: sender.flights.resource, name: 'trips', create: true, publish })
    // Phase two never reaches the database, so the branch stays prepared until recovery commits it.
    const { begin } = sender.hotels.resource
    sender.hotels.resource.begin = async (...args) => {
      const branch = await begin.apply(sender.hotels.resource, args)
      return Object.assign(branch, { commit: async () => branch.handOver().then(() => ({ kind: 'done' })) })
    }
    await sender.concordat.transaction(async () => {
      await sender.hotels.query('INSERT INTO bookings (id) VALUES (1)')
      await events.send({ topic: 'trips', value: 1 })
    })
    await sender.concordat.close()
    const publishing = outbox(publisher.concordat, { database: publisher.flights.resource, name: 'trips', publish })
    await publishing.start()
    onTestFinished(() => publishing.close())
    await expect.poll(() => seen).toEqual([[[], [1]]])
  })

  test('an inbox does the work of a message once, in both databases', async () => {
    const app = await servers.deployment(driver)
    const { concordat, flights, hotels } = app.replica()
    const received = inbox(concordat, { database: flights.resource, name: 'billing', create: true })
    for (const id of [1, 2])
      await received.once('message', () => hotels.query(`INSERT INTO bookings (id) VALUES (${id})`))
    expect(await app.bookings()).toEqual([[], [1]])
  })
})

test('concordat/otel exports the age of the oldest branch in doubt', async () => {
  const reader = new (class extends MetricReader {
    protected async onShutdown() {}
    protected async onForceFlush() {}
  })()
  onTestFinished(instrument({ meterProvider: new MeterProvider({ readers: [reader] }) }))
  const app = await servers.deployment('pg')
  const foreign = '01890a5d-ac96-774b-bcce-b302099a8057'
  await app.leavePrepared(foreign, 1)
  onTestFinished(async () => void (await app.hotels.query(`ROLLBACK PREPARED 'cdt_decide-in_${foreign}_9'`)))
  await app.replica().concordat.resolve()
  const { metrics } = (await reader.collect()).resourceMetrics.scopeMetrics[0]!
  const [point] = metrics.find(
    ({ descriptor }) => descriptor.name === 'concordat.client.in_doubt.oldest_age',
  )!.dataPoints
  expect(point).toMatchObject({ attributes: { 'concordat.participant': 'flights' } })
  expect(point!.value).toBeGreaterThan(0)
  const problems = metrics.find(({ descriptor }) => descriptor.name === 'concordat.client.recovery.problems')
  expect(problems?.dataPoints).toMatchObject([{ value: 1 }])
})

test('a running application moves to a fleet in a rolling deploy, and neither mode touches the other’s branches', {
  tags: ['slow'],
}, async () => {
  const server = await servers.preparing()
  const app = new Deployment('pg', await servers.database('pg', server), await servers.database('pg', server))
  const resources = [
    { name: 'flights', kind: 'postgres' as const, url: app.flightsUrl },
    { name: 'hotels', kind: 'postgres' as const, url: app.hotelsUrl },
  ]
  const fleet = await Fleet.start({ isSteady: true, config: { resources } })
  const booked = new Map<number, string>()
  let next = 1_000
  /** Books until it is replaced. */
  const serve = (concordat: Concordat) => {
    let [isRunning, count] = [true, 0]
    const running = (async () => {
      for (; isRunning; count++) {
        const id = next++
        const txid = await concordat.transaction({ attempts: 10, timeoutMs: 120_000 }, async (tx) => {
          for (const { book } of [app.flights, app.hotels]) await book(id)
          return tx.txid
        })
        booked.set(id, txid)
      }
    })()
    return {
      hasWorked: () => expect.poll(() => count).toBeGreaterThan(10),
      async stop() {
        isRunning = false
        await running
        await concordat.close()
      },
    }
  }
  const oldMode = () => app.replica({ decideIn: app.flights.resource, resources: [app.hotels.resource] }).concordat
  const newMode = () => new Concordat({ coordinators: fleet.addresses })
  const replicas = [serve(oldMode()), serve(oldMode())]
  await replicas[0]!.hasWorked()
  const [, oldTxid] = [...booked][0]!
  for (const index of [0, 1]) {
    const successor = serve(newMode())
    await successor.hasWorked()
    await replicas[index]!.stop()
    replicas[index] = successor
  }
  // What the last old replica left behind, if it died in phase two.
  await app.leavePrepared(oldTxid, 1)
  await using current = newMode()
  expect(await current.outcome(oldTxid, { presumeAbort: 'always' })).toBe('unknown')
  const job = oldMode()
  expect(await job.resolve()).toMatchObject({ inDoubt: [] })
  expect(await job.outcome([...booked.values()].at(-1)!)).toBe('unknown')
  await Promise.all(replicas.map(({ stop }) => stop()))
  const ids = [...booked.keys()].sort((a, b) => a - b)
  expect([await app.bookings(), await app.prepared()]).toEqual([[ids, [1, ...ids]], 0])
})
