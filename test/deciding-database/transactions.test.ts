import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { CuttingProxy } from '../../lab/contracts/cutting-proxy.contract.ts'
import { tagsOf } from '../../lab/support/base/tags.ts'
import { sendUnguarded } from '../../lab/support/databases/unguarded.ts'
import { issuerOf } from '../../src/base/index.ts'
import { Concordat, service } from '../../src/client/index.ts'
import { LENDABLE, outside } from '../../src/databases/sql/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { claimedTxid, connect, type Deployment, eachDriver, Servers } from './deployment.support.ts'
import { Relay } from './relay.support.ts'
import { ages } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

async function behindProxy(app: Deployment) {
  const url = new URL(app.flightsUrl)
  const proxy = await CuttingProxy.start(Number(url.port))
  onTestFinished(() => proxy.close())
  url.port = String(proxy.port)
  return { proxy, replica: app.replica({ flightsUrl: url.href }) }
}

eachDriver(['pg', 'MariaDB'])('%s decides', (driver) => {
  /** `npm test` runs the tests that have these options with `pg` only. */
  const again = { tags: tagsOf(driver, driver === 'pg') }
  const isPostgres = driver === 'pg' || driver === 'postgres.js'
  const COMMIT = isPostgres ? 'COMMIT\0' : 'ONE PHASE'

  test('a transaction commits in both databases and leaves a commit row; one that throws leaves nothing', async () => {
    const app = await servers.deployment(driver)
    const { concordat, flights, hotels, book, warnings } = app.replica()
    const txid = await book(1)
    const thrown = concordat.transaction(async () => {
      for (const each of [flights, hotels]) await each.query('INSERT INTO bookings (id) VALUES (2)')
      throw new Error('no seat')
    })
    await expect(thrown).rejects.toThrow('no seat')
    expect(await app.bookings()).toEqual([[1], [1]])
    expect(await app.decisions()).toEqual(['commit'])
    expect(await app.replica().concordat.outcome(txid)).toBe('committed')
    expect([await app.prepared(), warnings]).toEqual([0, []])
  })

  test('replicas with pools of one session create the tables at the same time, and all commit', again, async () => {
    const app = await servers.deployment(driver)
    const replicas = [1, 2, 3].map(() => app.replica({ max: 1 }))
    await Promise.all(replicas.flatMap(({ book }, index) => [book(index * 2), book(index * 2 + 1)]))
    expect(await app.bookings()).toEqual([0, 1].map(() => [0, 1, 2, 3, 4, 5]))
  })

  test('a transaction that does not use the deciding database is decided there too', again, async () => {
    const app = await servers.deployment(driver)
    const { flights, hotels } = app
    const cars = connect('pg', await servers.database('pg', await servers.preparing()), 'cars')
    const { concordat } = app.replica({ decideIn: flights.resource, resources: [hotels.resource, cars.resource] })
    await concordat.transaction(async () => {
      for (const each of [hotels, cars]) await each.query('INSERT INTO bookings (id) VALUES (1)')
    })
    expect(await app.bookings()).toEqual([[], [1]])
    expect(await cars.query('SELECT id FROM bookings')).toEqual([{ id: 1 }])
    // A further comma marks a database with a witness row.
    expect(await flights.query('SELECT others FROM concordat_decision')).toEqual([{ others: 'hotels,,cars,' }])
  })

  if (driver === 'pg')
    test('P1: a deciding branch whose transaction was replaced inserts no commit row', async () => {
      const app = await servers.deployment(driver)
      const { concordat, flights, hotels } = app.replica()
      for (const [id, ending] of ['ROLLBACK', 'ROLLBACK AND CHAIN'].entries()) {
        const booking = concordat.transaction(async (tx) => {
          for (const each of [flights, hotels]) await each.book(id)
          const { client } = Reflect.get((await tx.enlist(flights.resource)) as object, LENDABLE)
          await sendUnguarded(client, ending)
        })
        await expect(booking).rejects.toMatchObject({ code: 'BRANCH_ESCAPED', retryable: false })
      }
      expect([await app.bookings(), await app.prepared()]).toEqual([[[], []], 0])
      expect(await app.decisions()).not.toContain('commit')
    })

  test('P8: outcome() says committed also if the other databases only read', again, async () => {
    const app = await servers.deployment(driver)
    const { concordat, flights, hotels } = app.replica()
    const txid = await concordat.transaction(async ({ txid }) => {
      await hotels.query('SELECT * FROM bookings')
      await flights.query('INSERT INTO bookings (id) VALUES (1)')
      return txid
    })
    expect([await app.bookings(), await concordat.outcome(txid)]).toEqual([[[1], []], 'committed'])
  })

  test('a branch that only locks needs no PREPARE if the other databases only read', again, async () => {
    const app = await servers.deployment(driver)
    for (const options of [{}, { resources: [] }]) {
      const { concordat, flights, hotels } = app.replica(options)
      await concordat.transaction(async () => {
        await flights.query('SELECT * FROM bookings FOR UPDATE')
        await hotels.query('SELECT * FROM bookings')
      })
    }
  })

  test('D4, P5: after outcome() has answered aborted, the transaction can not commit', async () => {
    const app = await servers.deployment(driver)
    const [{ concordat, flights, hotels }, other] = [app.replica(), app.replica()]
    const late = concordat.transaction(async ({ txid }) => {
      for (const each of [flights, hotels]) await each.query('INSERT INTO bookings (id) VALUES (1)')
      expect(await other.concordat.outcome(txid, { presumeAbort: 'always' })).toBe('aborted')
    })
    expect(await failure(late)).toMatchObject({ code: 'TXN_ABORTED', reason: 'presumed', retryable: true })
    expect([await app.bookings(), await app.prepared()]).toEqual([[[], []], 0])
  })

  if (isPostgres)
    test('D16, P5: a transaction does not commit in a table that has lost its abort row', async () => {
      const app = await servers.deployment(driver)
      const [{ concordat, flights, hotels }, other] = [app.replica(), app.replica()]
      const late = concordat.transaction(async ({ txid }) => {
        for (const each of [flights, hotels]) await each.query('INSERT INTO bookings (id) VALUES (1)')
        expect(await other.concordat.outcome(txid, { presumeAbort: 'always' })).toBe('aborted')
        await outside(() => app.flights.query('TRUNCATE concordat_decision'))
      })
      expect(await failure(late)).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
      expect([await app.bookings(), await app.prepared()]).toEqual([[[], []], 0])
    })

  test('D6: if the answer to COMMIT is lost, the caller still gets the true outcome', async () => {
    const app = await servers.deployment(driver)
    const { proxy, replica } = await behindProxy(app)
    proxy.cutAt(COMMIT, 'answer')
    await replica.book(1)
    proxy.cutAt(COMMIT, 'request')
    expect(await failure(replica.book(2))).toMatchObject({ code: 'TXN_ABORTED', retryable: true })
    expect([await app.bookings(), await app.prepared()]).toEqual([[[1], [1]], 0])
  })

  test('D7: if another database refuses PREPARE, the commit row is rolled back', again, async () => {
    const app = await servers.deployment(driver)
    await app.hotels.query('ALTER TABLE bookings ADD UNIQUE (guest) DEFERRABLE INITIALLY DEFERRED')
    const { concordat, flights, hotels } = app.replica()
    const refused = concordat.transaction(async () => {
      for (const each of [flights, hotels]) await each.query('INSERT INTO bookings VALUES (1, 7), (2, 7)')
    })
    expect(await failure(refused)).toMatchObject({ code: 'TXN_ABORTED', participant: 'hotels' })
    expect([await app.bookings(), await app.decisions()]).toEqual([[[], []], []])
  })

  test('D2, D3, D13: resolve() commits what has a commit row, and rolls back what has none', again, async () => {
    const app = await servers.deployment(driver)
    const dead = app.replica()
    const [committed, undecided] = [await dead.book(1), await claimedTxid(dead)]
    await dead.concordat.close()
    await app.leavePrepared(committed, 2)
    await app.leavePrepared(undecided, 3)
    const { concordat } = app.replica()
    expect(await concordat.resolve()).toMatchObject({ inDoubt: [], unavailable: [] })
    expect(await app.bookings()).toEqual([[1], [1, 2]])
    expect(await concordat.outcome(undecided)).toBe('aborted')
  })

  test(
    'D16, P9: new tables presume nothing about older transactions, and a running replica continues in them',
    again,
    async () => {
      const app = await servers.deployment(driver)
      const replica = app.replica()
      const txid = await replica.book(1)
      await app.flights.query('DROP TABLE concordat_decision, concordat_decision_claim, concordat_decision_meta')
      await app.leavePrepared(txid, 2)
      const { concordat } = app.replica()
      expect((await concordat.resolve()).inDoubt).toMatchObject([{ resource: 'hotels', txid, reason: 'foreign' }])
      expect(concordat.oldestInDoubtMs).toBeGreaterThan(0)
      expect(await concordat.outcome(txid, { presumeAbort: 'always' })).toBe('unknown')
      // The first one may have been claimed in the old tables.
      await replica.book(3).catch((error) => (error.retryable ? replica.book(3) : Promise.reject(error)))
      expect(await app.decisions()).toEqual(['commit'])
      await app.hotels.query(`ROLLBACK PREPARED 'cdt_decide-in_${txid}_9'`)
    },
  )

  test(
    'D12: old commit rows are deleted, except while a branch is prepared or its database is unknown',
    again,
    async () => {
      const app = await servers.deployment(driver)
      const replica = app.replica()
      const txid = await replica.book(1)
      await replica.concordat.close()
      const cars = connect('pg', await servers.database('pg', await servers.preparing()), 'cars')
      await expect
        .poll(() => Date.now() - Number.parseInt(txid.replace('-', '').slice(0, 12), 16))
        .toBeGreaterThan(1_001)
      const ignorant = app.replica({ decideIn: app.flights.resource, resources: [cars.resource], keepMs: 1_000 })
      expect((await ignorant.concordat.resolve()).deleted).toBe(0)
      const { concordat } = app.replica({ keepMs: 1_000 })
      expect((await concordat.resolve()).deleted).toBe(1)
      expect(await app.decisions()).toEqual([])
      expect(await concordat.outcome(txid)).toBe('forgotten')
    },
  )

  test(
    'P9: a branch that a restore brings back after its commit row was deleted is not rolled back',
    again,
    async () => {
      const app = await servers.deployment(driver)
      const { concordat, book } = app.replica({ keepMs: 1_000 })
      const txid = await book(1)
      await ages(txid)
      await expect.poll(() => concordat.resolve().then(() => app.decisions())).toEqual([])
      // This leaves an abort row, which must not count as proof.
      expect(await concordat.outcome(txid)).toBe('forgotten')
      await app.leavePrepared(txid, 2)
      expect(await concordat.resolve()).toMatchObject({ rolledBack: 0, inDoubt: [{ txid, reason: 'foreign' }] })
      await app.hotels.query(`COMMIT PREPARED 'cdt_decide-in_${txid}_9'`)
    },
  )

  test('P7: the cleanup does not pass an undecided branch on a server that is down', again, async () => {
    const app = await servers.deployment(driver)
    const url = await servers.database('pg', await servers.preparing())
    const [cars, relay] = [connect('pg', url, 'cars'), await Relay.before(url)]
    const replica = app.replica()
    const txid = await claimedTxid(replica)
    await ages(await replica.book(1))
    await cars.query(`BEGIN; INSERT INTO bookings (id) VALUES (2); PREPARE TRANSACTION 'cdt_decide-in_${txid}_9'`)
    relay.isolate()
    const resources = [app.hotels.resource, connect('pg', relay.url, 'cars').resource]
    const { concordat } = app.replica({ resources, keepMs: 1_000 })
    expect(await concordat.resolve()).toMatchObject({ deleted: 0, unavailable: ['cars'] })
    relay.moveTo(url)
    await expect.poll(() => concordat.resolve().then(() => app.decisions())).toEqual(['abort'])
    expect(await cars.resource.inDoubt.list()).toEqual([])
  })

  test('a process that has drawn the issuer id of another one draws a new id', again, async () => {
    const app = await servers.deployment(driver)
    const issuerIn = async (draws: number[]) => {
      const options = {
        decideIn: app.flights.resource,
        resources: [app.hotels.resource],
        create: true,
        timeoutMs: 60_000,
      }
      const randomFill = (bytes: Uint8Array) => void bytes.fill(draws.shift()!)
      await using concordat = new Concordat(options, undefined, { randomFill })
      const id = draws.length
      return await concordat.transaction({ attempts: 2 }, async ({ txid }) => {
        for (const database of [app.flights, app.hotels]) await database.book(id)
        return issuerOf(txid)
      })
    }
    expect([await issuerIn([1]), await issuerIn([1, 2])]).toEqual([0x01010101, 0x02020202])
  })

  test('without `create` the error has the statements, which a migration can run', again, async () => {
    const app = await servers.deployment(driver)
    const { concordat, flights, book } = app.replica({ create: false })
    const error = await failure<Error>(book(1))
    expect(error).toMatchObject({ code: 'TXN_ABORTED', retryable: false, cause: { code: 'DECISION_TABLES_UNUSABLE' } })
    expect(error.message).toContain(concordat.schema.replace(concordat.keySchema(flights.resource), ''))
    await concordat.transaction(() => flights.query('INSERT INTO bookings (id) VALUES (2)'))
    for (const statement of concordat.schema.split(';\n').filter(Boolean)) await app.flights.query(statement)
    await book(3)
    expect(await app.bookings()).toEqual([[2, 3], [3]])
  })

  test('a single database needs no tables', again, async () => {
    const app = await servers.deployment(driver)
    const { flights } = app
    await using concordat = new Concordat({ decideIn: flights.resource, create: true })
    await concordat.transaction(() => flights.query('INSERT INTO bookings (id) VALUES (1)'))
    await concordat.ping()
    expect(await concordat.resolve()).toMatchObject({ inDoubt: [], deleted: 0 })
    await expect(app.decisions()).rejects.toThrow(/exist/)
  })

  test('a session returns to its pool with the settings that it had', async () => {
    const app = await servers.deployment(driver)
    const { flights, book } = app.replica({ max: 1 })
    const settings = isPostgres
      ? `SELECT current_setting('idle_in_transaction_session_timeout') AS idle, current_setting('lock_timeout') AS wait`
      : 'SELECT @@wait_timeout, @@innodb_lock_wait_timeout'
    const before = await flights.query(settings)
    await book(1)
    expect(await flights.query(settings)).toEqual(before)
  })
})

describe('what this mode can not do is refused before anything is prepared', () => {
  test('a second database without PREPARE, a database that is not listed, and a service', async () => {
    const app = await servers.deployment('pg')
    const { flights, hotels } = app
    const cars = connect('pg', await servers.database('pg', await servers.deciding('pg')), 'cars')
    const { concordat } = app.replica({ decideIn: flights.resource, resources: [cars.resource] })
    const bookIn = (other: typeof cars) =>
      concordat.transaction(async () => {
        for (const each of [flights, other]) await each.query('INSERT INTO bookings (id) VALUES (1)')
      })
    const refused = (message: RegExp) => ({ code: 'TXN_UNSUPPORTED', message: expect.stringMatching(message) })
    expect(await failure(bookIn(cars))).toMatchObject(
      refused(/max_prepared_transactions.*make "cars" the deciding database/),
    )
    expect(await failure(bookIn(hotels))).toMatchObject(refused(/Add it to the option resources/))
    expect(await failure(concordat.transaction((tx) => tx.enlist(service('payments'))))).toMatchObject(
      refused(/add service\(.*to the resources/),
    )
    expect(await failure(concordat.transaction((tx) => tx.headers()))).toMatchObject({
      code: 'INVALID_OPTIONS',
      key: 'secret',
    })
    expect(await app.bookings()).toEqual([[], []])
  })

  test('a branch that only locks must be prepared, also in the deciding database', async () => {
    const app = await servers.deployment('pg')
    const { concordat, flights, hotels } = app.replica()
    const locking = concordat.transaction(async () => {
      await flights.query('SELECT * FROM bookings FOR UPDATE')
      await hotels.query('INSERT INTO bookings (id) VALUES (1)')
    })
    expect(await failure(locking)).toMatchObject({
      code: 'TXN_UNSUPPORTED',
      message: expect.stringContaining('update the locked rows'),
    })
  })

  test('options that contradict each other', async () => {
    const { resource } = connect('pg', (await servers.preparing()).url(), 'flights')
    const twin = connect('pg', (await servers.preparing()).url(), 'flights').resource
    expect(() => new Concordat({ decideIn: resource, coordinators: '127.0.0.1:1' })).toThrow(
      /decideIn replaces the coordinators/,
    )
    expect(() => new Concordat({ decideIn: resource, resources: [twin] })).toThrow(/different names/)
    expect(() => new Concordat({ decideIn: {} as never })).toThrow(/decideIn must be a database/)
  })
})
