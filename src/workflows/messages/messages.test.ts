import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { defer } from 'rxjs'
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest'
import { mistakesContract } from '../../../lab/contracts/messages-mistakes.contract.ts'
import { otherBranchesContract } from '../../../lab/contracts/outbox-commit-gate.contract.ts'
import { storageContract } from '../../../lab/contracts/outbox-storage.contract.ts'
import { describeEach, tagsOf } from '../../../lab/support/base/tags.ts'
import { TXIDS } from '../../../lab/support/base/txids.ts'
import { joinedCall } from '../../../lab/support/joined-call.ts'
import { Broker, type MessagesWorld, type Words } from '../../../lab/support/messages/messages.ts'
import { embeddedForAnyDatabase } from '../../../test/support/embedded.support.ts'
import { parseGid } from '../../base/index.ts'
import type { Concordat } from '../../client/index.ts'
import { mysql } from '../../databases/mysql/index.ts'
import { postgres } from '../../databases/postgres/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { nowOf, outside } from '../../databases/sql/index.ts'
import { LocalServers } from '../../demo/local-databases/index.ts'
import { toNats } from '../../integrations/brokers/index.ts'
import { inbox, type Outbox, type OutboxOptions, outbox } from './index.ts'
import type { Publish } from './publishing/delivery.ts'
import { OutboxTable } from './storage/outbox-table.ts'

const servers = new LocalServers()
const directory = mkdtempSync(join(tmpdir(), 'cdt-messages-'))
let concordat: Concordat
afterAll(async () => {
  await concordat?.close()
  await servers.close()
  rmSync(directory, { recursive: true, force: true })
})

async function overPg(name: string): Promise<Words> {
  const pool = new pg.Pool({ connectionString: (await servers.startPostgres()).url() })
  pool.on('error', () => {})
  afterAll(() => pool.end())
  const database = postgres(pool, { name })
  await database.query('CREATE TABLE words (word text PRIMARY KEY)')
  return {
    resource: database,
    add: (word) => database.query('INSERT INTO words VALUES ($1)', [word]),
    all: async () => (await database.query('SELECT word FROM words ORDER BY word')).rows.map(({ word }) => word),
    count: async (table) => (await database.query(`SELECT 1 FROM ${table}`)).rows.length,
  }
}

async function overPostgresJs(name: string): Promise<Words> {
  const pool = postgresJs((await servers.startPostgres()).url(), { onnotice: () => {} })
  afterAll(() => pool.end())
  const database = postgres(pool, { name })
  const { sql } = database
  await sql`CREATE TABLE words (word text PRIMARY KEY)`
  return {
    resource: database,
    add: async (word) => sql`INSERT INTO words VALUES (${word})`,
    all: async () => (await sql`SELECT word FROM words ORDER BY word`).map(({ word }) => word),
    count: async (table) => (await sql`SELECT 1 FROM ${sql(table)}`).length,
  }
}

async function overMysql(name: string, uri: string): Promise<Words> {
  const pool = mysql2.createPool({ uri })
  afterAll(() => pool.end())
  const database = mysql(pool, { name })
  await database.query('CREATE TABLE words (word varchar(100) PRIMARY KEY) ENGINE=InnoDB')
  return {
    resource: database,
    add: (word) => database.query('INSERT INTO words VALUES (?)', [word]),
    all: async () => {
      const [rows] = await database.query('SELECT word FROM words ORDER BY word')
      return (rows as { word: string }[]).map(({ word }) => word)
    },
    count: async (table) => ((await database.query(`SELECT 1 FROM ${table}`))[0] as unknown[]).length,
  }
}

/** The default since MariaDB 11.6.2. Older servers ignore it. */
const SNAPSHOT_ISOLATION = { 'loose-innodb-snapshot-isolation': 'ON' }

const drivers = [
  { driver: 'pg', open: () => overPg('first') },
  { driver: 'postgres.js', open: () => overPostgresJs('second') },
  {
    driver: 'MariaDB',
    open: async () => overMysql('third', (await servers.startMariadb({ settings: SNAPSHOT_ISOLATION })).url()),
  },
  { driver: 'MySQL', open: async () => overMysql('fourth', (await servers.startMysql()).url()) },
]

let other: Words
beforeAll(async () => {
  other = await overPg('other')
  concordat = await embeddedForAnyDatabase({ data: join(directory, 'log'), resources: [other.resource as never] })
})

const silent = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }

describeEach(drivers, ({ driver }) => tagsOf(driver, driver === 'pg' || driver === 'MariaDB'))(
  'messages over $driver',
  ({ driver, open }) => {
    let words: Words
    beforeAll(async () => {
      words = await open()
    })

    async function started(broker: Broker, options: Partial<OutboxOptions> = {}): Promise<Outbox> {
      const events = outbox(concordat, {
        database: words.resource,
        name: 'app',
        create: true,
        publish: broker.publish,
        logger: silent,
        ...options,
      })
      onTestFinished(() => events.close())
      await events.start()
      return events
    }

    const world = (): MessagesWorld => ({ concordat, words, other, started })
    otherBranchesContract(driver, world)
    storageContract(driver, world)
    mistakesContract(world)

    test('a message stays in the outbox while publish only returns lazy work', async () => {
      const broker = new Broker()
      const warn = vi.fn()
      let publish: Publish = (messages) => defer(() => broker.publish(messages)) as never
      const events = await started(broker, { publish: (messages) => publish(messages), logger: { ...silent, warn } })
      await concordat.transaction(() => events.send({ topic: 'lazy', value: 1 }))
      await expect.poll(() => warn.mock.lastCall?.[0].err.message).toContain('publish returns an Observable')
      publish = broker.publish
      expect(await broker.has('lazy', 1)).toEqual([1])
      await expect.poll(() => events.list()).toEqual([])
    })

    test('sendAll stores a list in its order, all of it or none', async () => {
      const broker = new Broker()
      const events = await started(broker)
      const list = Array.from({ length: 60 }, (_, value) => ({
        topic: 'list',
        key: ['b', 'a', undefined][value % 3],
        value,
      }))
      await expect(events.sendAll([...list, { topic: '', value: 1 }])).rejects.toThrow('the topic of a message')
      const aborted = concordat.transaction(() =>
        events.sendAll(list).then(() => Promise.reject(new Error('sold out'))),
      )
      await expect(aborted).rejects.toThrow('sold out')
      await expect(events.send(list as never)).rejects.toThrow('give a list to sendAll()')
      await expect(events.sendAll(list[0] as never)).rejects.toThrow('give a single one to send()')
      expect(await events.sendAll([])).toEqual([])
      const ids = await concordat.transaction(() => events.sendAll(list))
      expect(await broker.has('list', 60)).toEqual(list.map(({ value }) => value))
      expect(broker.messages.map(({ id }) => id)).toEqual(ids)
    })

    test('P1: a message leaves when both databases have committed, and never without them', async () => {
      const broker = new Broker()
      const seen: string[][] = []
      broker.onBatch = async () => seen.push([...(await words.all()), ...(await other.all())])
      const events = await started(broker)
      const trip = async (word: string): Promise<void> => {
        await words.add(word)
        await events.send({ topic: 'trips', value: { word }, headers: { from: 'test' } })
        await other.add(`${driver} ${word}`)
      }
      await concordat.transaction(() => trip('one'))
      await expect(
        concordat.transaction(async () => {
          await trip('two')
          throw new Error('no')
        }),
      ).rejects.toThrow('no')
      await concordat.transaction(async () => {
        await words.add('three')
        await events.send({ topic: 'trips', value: { word: 'three' } })
      })
      expect(await broker.has('trips', 2)).toEqual([{ word: 'one' }, { word: 'three' }])
      expect(seen[0]).toEqual(expect.arrayContaining(['one', `${driver} one`]))
      expect(broker.messages[0]).toMatchObject({ headers: { from: 'test' }, key: undefined })
      // They are deleted after the broker has accepted them.
      await expect.poll(() => events.list()).toEqual([])
      await expect(events.list({ limit: Number.NaN })).rejects.toMatchObject({ code: 'INVALID_OPTIONS' })
      expect(await words.all()).toEqual(['one', 'three'])
    })

    test('P1: while another database has not committed, its message does not leave', async () => {
      const broker = new Broker()
      let found: string[] = []
      broker.onBatch = async (messages) => {
        if (messages.some(({ topic }) => topic === 'slow')) found = await other.all()
      }
      const events = await started(broker)
      let isCommitting = (): void => {}
      const committing = new Promise<void>((resolve) => {
        isCommitting = resolve
      })
      const slow: Resource<unknown> = Object.create(other.resource, {
        begin: {
          value: async (...args: Parameters<Resource<unknown>['begin']>) => {
            const branch = await other.resource.begin(...args)
            const commit = branch.commit.bind(branch)
            branch.commit = async () => {
              isCommitting()
              await pause(700)
              return commit()
            }
            return branch
          },
        },
      })
      const work = concordat.transaction(async (tx) => {
        await words.add('slow')
        await events.send({ topic: 'slow', value: 1 })
        await ((await tx.enlist(slow)) as pg.PoolClient).query('INSERT INTO words VALUES ($1)', [`${driver} slow`])
      })
      await committing
      // The publisher looks now.
      await outside(() => events.send({ topic: 'other', value: 1 }))
      await broker.has('other', 1)
      await work
      await broker.has('slow', 1)
      expect(found).toContain(`${driver} slow`)
    })

    test('the tables can have a name and a schema of their own, and keys without messages are forgotten', async () => {
      const broker = new Broker()
      const schema = words.resource.kind === 'postgres' ? 'public' : 'app'
      const events = await started(broker, { table: `${schema}.news` })
      await Promise.all(['a', 'a', 'b'].map((key) => outside(() => events.send({ topic: 'news', key, value: key }))))
      const many = Array.from({ length: 1_100 }, (_, value) => ({ topic: 'news', key: `${value}`, value }))
      await concordat.transaction({ timeoutMs: 300_000 }, () => events.sendAll(many))
      await broker.has('news', 1_103)
      await expect.poll(() => words.count('news_key')).toBe(0)
    })

    test('a message outside of a transaction leaves at once', async () => {
      const broker = new Broker()
      const events = await started(broker)
      const id = await outside(() => events.send({ topic: 'alone', value: null }))
      expect(await broker.has('alone', 1)).toEqual([null])
      expect(broker.messages[0]!.id).toBe(id)
    })

    test('a message that is not awaited does not let its transaction commit without it', async () => {
      const broker = new Broker()
      const events = await started(broker)
      const work = concordat.transaction(async () => {
        await words.add('forgotten')
        void events.send({ topic: 'forgotten', value: 1 }).catch(() => {})
      })
      await expect(work).rejects.toMatchObject({ reason: 'notAwaited' })
      expect(await words.all()).not.toContain('forgotten')
    })

    test('messages with one key leave in the order of their commits, from any process', async () => {
      const broker = new Broker()
      const processes = await Promise.all([started(broker), started(broker)])
      const commits: string[] = []
      const send = async (events: Outbox, process: number): Promise<void> => {
        for (let i = 0; i < 12; i++) {
          const value = `${process}-${i}`
          await concordat.transaction({ attempts: 20 }, async () => {
            await events.send({ topic: `ordered-${driver}`, key: 'one', value })
            await other.add(`${driver} ordered ${value}`)
            // No other transaction can send with the key until this one has committed.
            commits.push(value)
          })
        }
      }
      await Promise.all(processes.map(send))
      const sent = await broker.has(`ordered-${driver}`, 24)
      expect(sent).toEqual(commits)
      expect(sent).toHaveLength(24)
    })

    test('what the broker refuses is published again with the same id, and later messages with its key wait behind it', async () => {
      const broker = new Broker()
      let isDown = true
      const tried: string[] = []
      broker.onBatch = async (messages) => {
        tried.push(messages[0]!.id)
        if (isDown) throw new Error('the broker is down')
      }
      const events = await started(broker)
      const id = await outside(() => events.send({ topic: 'down', key: 'ann', value: 1 }))
      await expect.poll(() => tried.length).toBeGreaterThan(1)
      await outside(() => events.send({ topic: 'down', key: 'ann', value: 2 }))
      expect((await events.list()).map(({ body }) => body)).toEqual(['1', '2'])
      isDown = false
      expect(await broker.has('down', 2)).toEqual([1, 2])
      expect(new Set(tried.slice(0, -1))).toEqual(new Set([id]))
    })

    test('a message leaves for good while a transaction that sends another one is open', async () => {
      const broker = new Broker()
      const events = await started(broker)
      let isSent = (): void => {}
      let end = (): void => {}
      const sent = new Promise<void>((resolve) => {
        isSent = resolve
      })
      const open = concordat.transaction({ timeoutMs: 600_000 }, async () => {
        await events.send({ topic: 'open', value: 'late' })
        isSent()
        await new Promise<void>((resolve) => {
          end = resolve
        })
      })
      onTestFinished(() => end())
      await sent
      const id = await outside(() => events.send({ topic: 'open', value: 'early' }))
      await broker.has('open', 1)
      await expect.poll(async () => (await events.list()).map((message) => message.id)).not.toContain(id)
      end()
      await open
      expect(await broker.has('open', 2)).toEqual(['early', 'late'])
    })

    test('a message that no broker takes can be deleted, and the next one leaves', async () => {
      const broker = new Broker()
      broker.onBatch = async (messages) => {
        if (messages.some(({ body }) => body === '"bad"')) throw new Error('not this one')
      }
      const events = await started(broker)
      const bad = await outside(() => events.send({ topic: 'bad', key: 'ann', value: 'bad' }))
      await outside(() => events.send({ topic: 'bad', key: 'ann', value: 'good' }))
      await expect.poll(async () => (await events.list()).length).toBe(2)
      expect(await events.delete(bad)).toBe(true)
      expect(await events.delete(bad)).toBe(false)
      expect(await broker.has('bad', 1)).toEqual(['good'])
    })

    test('when a process stands still while it publishes, another one goes on within seconds', {
      tags: tagsOf(driver, driver === 'pg'),
    }, async () => {
      const frozen = new Broker()
      frozen.onBatch = () => new Promise(() => {})
      const lease = { name: 'app', create: true, database: words.resource, publish: frozen.publish, logger: silent }
      // Its timers stand still as well, so it does not renew its lease.
      const stopped = { ...(await import('../../base/index.ts')).systemClock, every: () => ({}) as never }
      const { Outbox } = await import('./outbox.ts')
      const first = new Outbox(concordat, lease, { clock: stopped })
      await first.start()
      await outside(() => first.send({ topic: 'left', value: 1 }))
      const broker = new Broker()
      await started(broker)
      expect(await broker.has('left', 1)).toEqual([1])
    })

    test('a lease ends early only if its holder is silent and its session has ended', async () => {
      const table = new OutboxTable(concordat, words.resource, 'leased')
      await table.open(true)
      const hourMs = 3_600_000
      // To a process with longer leases the holder seems to have been silent for an hour.
      const takes = (forMs: number): Promise<boolean> => table.meta.lease(table.plainly, 'next', forMs)
      expect(await table.meta.lease(table.plainly, 'first', hourMs)).toBe(true)
      expect(await takes(2 * hourMs)).toBe(false)
      await table.plainly("UPDATE leased_meta SET publisher = 'of an older release'")
      expect(await takes(2 * hourMs)).toBe(false)
      await table.plainly("UPDATE leased_meta SET publisher = 'first@2000000000'")
      expect(await takes(hourMs / 2)).toBe(false)
      expect(await takes(2 * hourMs)).toBe(true)
    })

    test('the work of a message is done once, also when two processes get it at the same time', async () => {
      const options = { database: words.resource, name: 'billing', create: true }
      const [first, second] = [inbox(concordat, options), inbox(concordat, options)]
      const bill = async (): Promise<void> => {
        await words.add('billed')
        await other.add(`${driver} billed`)
      }
      const failing = first.once('message-1', async () => {
        await bill()
        throw new Error('the printer is on fire')
      })
      await expect(failing).rejects.toThrow('the printer is on fire')
      const done = await Promise.all([first.once('message-1', bill), second.once('message-1', bill)])
      expect(done.sort()).toEqual([false, true])
      expect(await first.once('message-1', bill)).toBe(false)
      expect(await inbox(concordat, { ...options, name: 'mails' }).once('message-1', () => {})).toBe(true)
      expect(await first.deleteBefore(new Date(0))).toBe(0)
      expect(await first.deleteBefore(new Date(Date.now() + 60_000))).toBe(1)
    })

    test('a transaction that catches the error of a message’s work commits neither the work nor its note', async () => {
      const caught = inbox(concordat, { database: words.resource, name: 'caught', create: true })
      const half = async (): Promise<void> => {
        await words.add('half')
        throw new Error('the printer is on fire')
      }
      const batch = concordat.transaction(() => caught.once('1', half).catch(() => false))
      await expect(batch).rejects.toMatchObject({ code: 'TXN_ABORTED', cause: { message: 'the printer is on fire' } })
      expect(await words.all()).not.toContain('half')
      expect(await caught.once('1', () => {})).toBe(true)
    })

    test('a transaction that does not await the work of a message does not note it as done', async () => {
      const hasty = inbox(concordat, { database: words.resource, name: 'hasty', create: true })
      const [begun, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const batch = concordat.transaction(async () => {
        void hasty.once('1', () => {
          begun.resolve()
          return ended.promise
        })
        await begun.promise
      })
      await expect(batch.finally(ended.resolve)).rejects.toMatchObject({ reason: 'notAwaited' })
      expect(await hasty.once('1', () => {})).toBe(true)
    })

    test('a service that joined a transaction may answer within the work of a message', async () => {
      const served = inbox(concordat, { database: words.resource, name: 'served', create: true })
      const joined = joinedCall(TXIDS[0]!, [words.resource])
      await joined.call(() => served.once('1', () => joined.seal(true)))
      await joined.answer(true)
      expect(joined.phase).toBe('joined')
      for (const branch of joined.branches) await words.resource.inDoubt.abort(parseGid(branch.session!.gid)!)
    })

    if (driver === 'MariaDB' || driver === 'MySQL')
      test('the database’s clock goes on steadily in the hour that the end of summer time repeats', async () => {
        const { plainly } = new OutboxTable(concordat, words.resource, 'unused')
        const changeSeconds = 1_800_000_000
        await plainly("INSERT INTO mysql.time_zone VALUES (9999, 'N')")
        await plainly("INSERT INTO mysql.time_zone_name VALUES ('Summer', 9999)")
        await plainly(
          "INSERT INTO mysql.time_zone_transition_type VALUES (9999, 0, 7200, 1, 'S'), (9999, 1, 3600, 0, 'W')",
        )
        await plainly(`INSERT INTO mysql.time_zone_transition VALUES (9999, 1, 0), (9999, ${changeSeconds}, 1)`)
        await concordat.transaction(async () => {
          const read: number[] = []
          const moments = [changeSeconds - 60.25, changeSeconds + 60.25]
          for (const seconds of moments) {
            await plainly(`SET time_zone = 'Summer', timestamp = ${seconds}`)
            read.push(Number((await plainly(`SELECT ${nowOf('mysql')}`)).rows[0]?.[0]) / 1_000)
          }
          await plainly('SET time_zone = DEFAULT, timestamp = DEFAULT')
          expect(read).toEqual(moments)
        })
      })

    test('a message can be worked through and answered in one commit', async () => {
      const broker = new Broker()
      const events = await started(broker)
      const orders = inbox(concordat, { database: words.resource, name: 'orders', create: true })
      const answer = (): Promise<unknown> => events.send({ topic: 'answers', value: 'yes' })
      for (let delivery = 0; delivery < 3; delivery++) await orders.once('order-1', answer)
      await outside(() => events.send({ topic: 'answers', value: 'end' }))
      expect(await broker.has('answers', 2)).toEqual(['yes', 'end'])
    })
  },
)

test('send() and sendAll() refuse a message that the broker’s adapter cannot publish', async () => {
  const publish = toNats({ publish: async () => ({ seq: 1 }), jetstreamManager() {} })
  const events = outbox(concordat, { database: other.resource, name: 'missing', publish })
  const message = { topic: 'a', value: 1, headers: { tenant: 'a' } }
  const refusal = { code: 'MESSAGE_VALUE', message: expect.stringContaining('option headers') }
  await expect(outside(() => events.send(message))).rejects.toMatchObject(refusal)
  await expect(outside(() => events.sendAll([message]))).rejects.toMatchObject(refusal)
})

test('bad input is refused before anything is stored, with what to do', async () => {
  const database = other.resource
  const events = outbox(concordat, { database, name: 'missing' })
  const refused = async (message: unknown): Promise<unknown> =>
    events.send(message as never).catch((error: Error) => error.message)
  expect(await refused({ value: 1 })).toBe(
    'the topic of a message is a string of 1 to 100 characters, but it is undefined',
  )
  expect(await refused({ topic: 'a', value: undefined })).toBe('a message needs a value that JSON can store')
  expect(await refused({ topic: 'a', value: 1n })).toMatch(/can't be stored as JSON: value is a bigint/)
  expect(await refused({ topic: 'a', value: 'x'.repeat(300_000) })).toMatch(/at most 262144 are stored; send a key/)
  expect(await refused({ topic: 'a', payload: 1 })).toMatch(/no field payload/)
  expect(await refused('hello')).toMatch(/a message is an object with topic and value/)
  expect(await refused({ topic: 'a', value: 1, headers: { n: 1 } })).toMatch(/header n of a message is not a string/)
  await expect(outside(() => events.send({ topic: 'a', value: 1 }))).rejects.toMatchObject({
    code: 'MESSAGE_TABLES',
    message: expect.stringContaining('or set the option create to true:\nCREATE TABLE'),
  })
  await expect(events.start()).rejects.toThrow(/publish/)
  expect(() => outbox(concordat, { database, broker: 1 } as never)).toThrow(/broker/)
  expect(() => outbox(concordat, { database: 'flights' } as never)).toThrow(/postgres\(\) or mysql\(\)/)
  expect(() => inbox(concordat, { database } as never)).toThrow(/name of an inbox/)
  const billing = inbox(concordat, { database, name: 'billing' })
  await expect(billing.once('1', Promise.resolve() as never)).rejects.toThrow('option work must be a function')
})
