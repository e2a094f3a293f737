import { randomUUID } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { describeEach } from '../../lab/support/base/tags.ts'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { freePorts, type LocalServer, LocalServers } from '../../src/demo/local-databases/index.ts'
import { toKafka } from '../../src/integrations/brokers/index.ts'
import { inbox, type Publish, type WaitingMessage } from '../../src/workflows/messages/index.ts'
import { testFolder, testServers } from '../support/fixtures.support.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { until } from '../support/waiting.support.ts'
import {
  type Broker,
  type BrokerName,
  brokerNames,
  brokerOf,
  clients,
  load,
  type Received,
  SERVER_OF,
} from './brokers/broker.support.ts'
import { buildNestApplication } from './brokers/nestjs-guide.support.ts'

type Connector = (
  load: NodeJS.Require,
  url: string,
  onClose: typeof onTestFinished,
  settings?: object,
) => Publish | Promise<Publish>

const { connectors } = (await import('./brokers/connectors.mjs' as string)) as {
  readonly connectors: Readonly<Record<string, Connector>>
}

const CUSTOMERS = ['ann', 'bob', 'eve']
/** Of each customer, in each run of the application. */
const SALES = 25

/** Brokers that drop a message which comes again. */
const DROPS_REPEATS = new Set(['nats', 'bullmq'])
/** The others make a queue when they get its first message. */
const REFUSES_UNKNOWN = new Set(['nats', 'rabbitmq'])

function message(parts: Partial<WaitingMessage>): WaitingMessage {
  return { id: randomUUID(), topic: 'sales', key: 'ann', body: '{}', headers: {}, ...parts }
}

function tagsOf(name: BrokerName): string[] {
  return ['slow', 'broker-clients', SERVER_OF[name], ...(name === 'confluent' ? ['confluent-client'] : [])]
}

describeEach(brokerNames, tagsOf)('messages through %s', (name) => {
  const servers = new LocalServers()
  let folder = ''
  let broker: Broker
  let database: LocalServer
  let pool: pg.Pool

  beforeAll(async () => {
    // The application imports the built package.
    program()
    folder = mkdtempSync(join(tmpdir(), 'cdt-broker-'))
    mkdirSync(join(folder, 'broker'))
    broker = brokerOf(name, join(folder, 'broker'))
    ;[database] = await Promise.all([servers.startPostgres(), broker.start()])
    pool = new pg.Pool({ connectionString: database.url(), max: 2 })
    pool.on('error', () => {})
    await pool.query('create table sales (customer text, number int, primary key (customer, number))')
    await broker.open()
  })
  afterAll(async () => {
    await pool?.end()
    await Promise.all([servers.close(), broker?.stop()])
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 })
  })

  /** Starts an application that makes sales and publishes them. */
  function sell(dies?: 'while it publishes' | 'after it has published'): TestProcess {
    const orders = {
      ...{ broker: name, url: broker.url, database: database.url(), data: join(folder, 'log'), clients, dies },
      ...{ customers: CUSTOMERS, sales: SALES },
    }
    return TestProcess.node([join(root, 'test/messages/brokers/shop.mjs'), JSON.stringify(orders)])
  }

  async function sales(): Promise<readonly string[]> {
    const { rows } = await pool.query('select customer, number from sales order by customer, number')
    return rows.map(({ customer, number }) => `${customer} ${number}`)
  }

  let received: readonly Received[] = []

  test('P7: nothing is lost, and each customer’s sales arrive in order, while the application is killed', async () => {
    const early = sell('while it publishes')
    expect(await early.ended).toBe('SIGKILL')
    const late = sell('after it has published')
    expect(await late.ended).toBe('SIGKILL')
    const random = sell()
    await random.says(/published/)
    await random.kill()
    const last = sell()
    await last.ended
    expect(last.stdout).toMatch(/done\n$/)

    received = await broker.consume()
    await expectWhole(received)
    const repeats = received.length - new Set(received.map(({ id }) => id)).size
    console.log(`${name}: ${received.length} messages for ${(await sales()).length} sales, ${repeats} came again`)
    // The second application died when the broker had all of them.
    if (DROPS_REPEATS.has(name)) expect(repeats).toBe(0)
    else expect(repeats).toBeGreaterThanOrEqual(CUSTOMERS.length * SALES)
  })

  async function expectWhole(messages: readonly Received[]): Promise<void> {
    const firsts = new Map(messages.toReversed().map((message) => [message.id, message.body]))
    const arrived = [...firsts.values()].reverse()
    for (const customer of CUSTOMERS) {
      const numbers = arrived.filter((sale) => sale.customer === customer).map(({ number }) => number)
      expect(numbers, `in the order of ${customer}'s sales`).toEqual(numbers.toSorted((a, b) => a - b))
    }
    expect(arrived.map(({ customer, number }) => `${customer} ${number}`).sort()).toEqual([...(await sales())].sort())
  }

  test('an inbox does the work of each message once, however often it came', async () => {
    const invoices = postgres(pool, { name: 'invoices' })
    const concordat = await Concordat.embedded({ data: join(folder, 'billing'), resources: [invoices] })
    const billing = inbox(concordat, { database: invoices, name: 'billing', create: true })
    await invoices.query('create table bills (customer text, number int)')
    for (const { id, body } of received) {
      await billing.once(id, () => invoices.query('insert into bills values ($1, $2)', [body.customer, body.number]))
    }
    const { rows } = await invoices.query('select customer, number from bills order by customer, number')
    expect(rows.map(({ customer, number }) => `${customer} ${number}`)).toEqual(await sales())
    await concordat.close()
  })

  test('P7: nothing is lost, and the order stays, when the broker is killed and starts again on its data', async () => {
    const shop = sell()
    await shop.says(/published/)
    await broker.kill()
    await broker.start()
    await shop.ended
    expect(shop.stdout).toMatch(/done\n$/)
    await expectWhole([...received, ...(await broker.consume())])
  })

  if (name === 'rabbitmq')
    test('the application of the NestJS guide books, publishes and sends its email, or does none of these', {
      tags: ['mariadb'],
    }, async () => {
      const [hotels, [port]] = await Promise.all([testServers().startMariadb(), freePorts(1)])
      const rooms = await mysql2.createConnection(hotels.url())
      const amqp = await load('amqplib').connect(broker.url)
      const channel = await amqp.createChannel()
      onTestFinished(() => Promise.all([rooms.end(), amqp.close()]).then(() => {}))
      await pool.query('create table seats (id int primary key, guest text not null)')
      await rooms.query('create table rooms (id int primary key, guest text not null)')
      await channel.assertQueue('trips', { durable: true })
      const published: string[] = []
      await channel.consume('trips', ({ content }: { content: Buffer }) =>
        published.push(JSON.parse(`${content}`).guest),
      )

      const env = { FLIGHTS_URL: database.url(), HOTELS_URL: hotels.url(), RABBITMQ_URL: broker.url, PORT: `${port}` }
      const application = TestProcess.node([buildNestApplication(testFolder())], { env })
      const url = `http://127.0.0.1:${port}/trips`
      await until('the application listens', () => fetch(url).then(Boolean, () => !application.isRunning))
      const book = async (guest: string, seat: number, room: number): Promise<number> => {
        const [headers, body] = [{ 'content-type': 'application/json' }, JSON.stringify({ guest, seat, room })]
        return (await fetch(url, { method: 'POST', headers, body })).status
      }
      expect([await book('Ann', 1, 1), await book('Bob', 2, 1), await book('Cy', 2, 2)]).toEqual([201, 500, 201])
      await until('the last message arrives', () => published.includes('Cy'))
      // The requests of a client that keeps its connection busy must not delay the shutdown forever.
      const request = book('Bob', 3, 1).catch(() => {})
      application.child.kill('SIGTERM')
      await request
      while (application.isRunning) await book('Bob', 3, 1).catch(() => application.ended)
      expect(await application.ended).toBe('SIGTERM')

      const guests = [{ guest: 'Ann' }, { guest: 'Cy' }]
      expect((await pool.query('select guest from seats order by id')).rows).toEqual(guests)
      expect((await rooms.query('select guest from rooms order by id'))[0]).toEqual(guests)
      expect(new Set(published)).toEqual(new Set(['Ann', 'Cy']))
      expect(application.stdout.match(/an email to \w+/g)).toEqual(['an email to Ann', 'an email to Cy'])
    })

  if (REFUSES_UNKNOWN.has(name))
    test('a message to a queue that does not exist is not taken for published', async () => {
      const publish = await connectors[name]!(load, broker.url, onTestFinished)
      await expect(publish([message({ topic: 'nowhere' })])).rejects.toThrow()
    })

  if (name === 'confluent')
    test('a producer that does not wait for all replicas is refused, and so is one of kafkajs', async () => {
      for (const settings of [{ acks: 1 }, { kafkaJS: { acks: 0 } }])
        await expect(connectors[name]!(load, broker.url, onTestFinished, settings)).rejects.toThrow(/setting acks/)
      const { Kafka } = load('kafkajs')
      expect(() => toKafka(new Kafka({ brokers: [broker.url], logLevel: 0 }).producer())).toThrow(/kafkajs/)
    })

  if (name === 'nats' || name === 'bullmq')
    test('a message keeps its headers, which cannot replace its id', async () => {
      const publish = await connectors[name]!(load, broker.url, onTestFinished)
      const sent = message({ headers: { tenant: 'Zoë', 'Nats-Msg-Id': 'other' } })
      await publish([sent])
      expect((await broker.consume()).at(-1)).toMatchObject({ id: sent.id, tenant: 'Zoë' })
    })

  test('a message that the broker rejects is not overtaken by the next one with its key', async () => {
    const publish = await connectors[name]!(load, broker.url, onTestFinished)
    const [rejected, next, other] = [message(await broker.rejectable()), message({}), message({ key: 'bob' })]
    await expect(publish([rejected, next])).rejects.toThrow()
    await publish([other])
    const ids = (await broker.consume()).map(({ id }) => id)
    expect(ids).toContain(other.id)
    expect(ids).not.toContain(next.id)
  })
})
