import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { SECRET } from '../../lab/support/joined-call.ts'
import { previousReleaseFolder } from '../../scripts/lib/releases.ts'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { Concordat, outside, type Transaction } from '../../src/exports/concordat.ts'
import { joining } from '../../src/exports/joining.ts'
import { GlobalTransaction } from '../../src/exports/nestjs.ts'
import { keyValueParticipant } from '../../src/exports/participant.ts'
import { failure, testFolder, testServers } from '../support/fixtures.support.ts'
import { Fleet } from '../support/fleet.support.ts'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { booked, connect, gate, idsIn, type Servers } from './shop.support.ts'

/** What does not depend on the driver. */
export function testHomes(servers: Servers): void {
  test('a call that names its home stays in that database, and a key is unique only there', async () => {
    const shop = await servers.shop('pg')
    const { concordat, hotels, book } = await shop.replica('deciding')
    const call = () =>
      concordat.transaction({ scope: 'test', key: 'a', keyHome: hotels.resource }, ({ txid }) =>
        hotels.book(1).then(() => txid),
      )
    expect(await call()).toBe(await call())
    const tables = await shop.flights.query(`SELECT to_regclass('concordat_key') AS keys`)
    expect(tables).toEqual([{ keys: null }])
    expect(await book({ key: 'a' }, 2)).not.toBe(await call())
    expect(await shop.bookings()).toEqual([[2], [1, 2]])
  })

  test('the table of keys is in the schema of the decision tables', async () => {
    const [shop, { schema }] = [await servers.shop('pg'), await servers.place('pg')]
    await (await shop.replica('deciding', { table: `${schema}.decided` })).book({ key: 'a' }, 1)
    expect(await shop.flights.query(`SELECT asked FROM ${schema}.concordat_key`)).toHaveLength(1)
  })

  test('P11: a home that may leave or join decideIn needs the name of its table', async () => {
    const [shop, { schema }] = [await servers.shop('pg'), await servers.place('pg')]
    const [home, other] = [shop.flights.resource, shop.hotels.resource]
    await shop.hotels.query(`CREATE SCHEMA IF NOT EXISTS ${schema}`)
    const call = (options: object) => {
      const common = { resources: [home, other], table: `${schema}.decided`, create: true }
      const concordat = new Concordat({ ...common, decideIn: home, keys: { home }, ...options })
      return concordat
        .transaction({ scope: 'test', key: 'a' }, async ({ txid }) => txid)
        .finally(() => concordat.close())
    }
    const first = await call({})
    for (const decideIn of [other, [home]]) {
      const refusal = { code: 'UNSAFE_CALL', message: expect.stringContaining('keys.table') }
      await expect(call({ decideIn })).rejects.toMatchObject(refusal)
      expect(await call({ decideIn, keys: { home, table: `${schema}.concordat_key` } })).toBe(first)
    }
  })

  test('a user without privileges on the table is told what to grant', async () => {
    const shop = await servers.shop('pg')
    await (await shop.replica('alone')).book({ key: 'a' }, 1)
    const { schema, url } = shop.flightsPlace
    await shop.flights.query(`CREATE USER ${schema}; GRANT USAGE ON SCHEMA ${schema} TO ${schema}`)
    const { book } = await shop.replica('alone', { flightsUrl: url.replace('//postgres@', `//${schema}@`) })
    const error = await failure(book({ key: 'b' }, 2))
    expect(error).toMatchObject({ code: 'KEY_TABLE_UNUSABLE', message: expect.stringMatching(/grant SELECT, INSERT/) })
  })

  test('P11: with a fleet, a key covers a service that joins and a key-value store', async () => {
    const shop = await servers.shop('pg')
    const { flights, hotels } = shop
    const resources = [
      { name: 'flights', kind: 'postgres' as const, url: shop.flightsPlace.url },
      { name: 'hotels', kind: 'postgres' as const, url: shop.hotelsPlace.url },
    ]
    const fleet = await Fleet.start({ size: 1, config: { resources, participants: ['accounts'] } })
    const member = { coordinators: [...fleet.addresses], cluster: fleet.cluster }
    const listen = `127.0.0.1:${(await freePorts(1))[0]}`
    const accounts = await keyValueParticipant({ ...member, name: 'accounts', data: testFolder(), listen })
    const joins = await joining({ ...member, secret: SECRET, resources: [hotels.resource] })
    const service = createServer(joins.node((_request, response) => hotels.book(1).then(() => void response.end())))
    await new Promise<void>((resolve) => service.listen(0, '127.0.0.1', resolve))
    const concordat = new Concordat({ ...member, secret: SECRET, keys: { home: flights.resource } })
    onTestFinished(async () => {
      service.close().closeAllConnections()
      await Promise.all([concordat, joins, accounts].map((each) => each.close()))
    })
    await flights.query(concordat.schema)

    const pay = async (tx: Transaction): Promise<string> => {
      await tx.fetch(`http://127.0.0.1:${(service.address() as AddressInfo).port}`)
      await accounts.store.add('paid', 40)
      return tx.txid
    }
    const calls = [1, 2, 3].map(() => concordat.transaction({ scope: 'test', key: 'a', attempts: 10 }, pay))
    expect(new Set(await Promise.all(calls)).size).toBe(1)
    expect(
      await concordat.transaction({ scope: 'test', key: 'b', attempts: 10 }, () => accounts.store.get('paid')),
    ).toBe(40)
    await expect.poll(() => shop.bookings()).toEqual([[], [1]])
    await flights.query('UPDATE concordat_key SET expires_ms = 1')
    await concordat.resolve()
    expect(await shop.keys()).toBe(0)
  })

  test('P11: a result is not returned before the synchronous standby has it', async () => {
    const server = await testServers().startPostgres()
    const place = { url: server.url(), schema: 'public' }
    const admin = connect('pg', place, 'admin')
    const { resource } = connect('pg', place, 'flights', { onConnect: 'SET synchronous_commit = local' })
    await using concordat = new Concordat({ decideIn: resource, create: true, timeoutMs: 600_000 })
    const requireStandby = async (name: string): Promise<void> => {
      await admin.query(`ALTER SYSTEM SET synchronous_standby_names = '${name}'`)
      await admin.query('SELECT pg_reload_conf()')
    }
    const waiting = () =>
      admin.query(`SELECT pid, backend_xid AS xid FROM pg_stat_activity WHERE wait_event = 'SyncRep'`)
    await concordat.transaction({ scope: 'test', key: 'a' }, () => 'first')

    // The setting takes effect a moment later. Until then, repeats return at once.
    await requireStandby('absent')
    let isBlocked = false
    const repeats = (async () => {
      while (!isBlocked) expect(await concordat.transaction({ scope: 'test', key: 'a' }, () => 'again')).toBe('first')
    })()
    await expect.poll(waiting).toHaveLength(1)
    isBlocked = true
    // After a cancelled wait, the call must wait in another transaction.
    const [{ pid, xid } = {}] = await waiting()
    await admin.query(`SELECT pg_cancel_backend(${pid})`)
    await expect.poll(async () => (await waiting()).filter((each) => each.xid !== xid)).toHaveLength(1)
    await requireStandby('')
    await repeats
  })

  test.for(['pg', 'pg without internals', 'postgres.js'] as const)(
    'P10: a key whose branch escaped is not run again, and has no result: %s',
    async (driver) => {
      const shop = await servers.shop(driver)
      // The statement is split as the pool's setting says, so the COMMIT seems to be in a string.
      const hidden = String.raw`SELECT 'a\''; COMMIT; BEGIN; --'`
      const { flights, book } = await shop.replica('alone')
      const commitEarly = async () => {
        await flights.query('SET LOCAL escape_string_warning = off; SET LOCAL standard_conforming_strings = off')
        await flights.query(hidden)
      }
      for (const _twice of [1, 2])
        expect(await failure(book({ key: 'a' }, 1, commitEarly))).toMatchObject({ code: 'BRANCH_ESCAPED' })
      expect([shop.runs, await shop.bookings()]).toEqual([1, booked('alone', 1)])
    },
  )

  test('with `attempts`, a call whose key another replica has taken meanwhile returns its result', async () => {
    const shop = await servers.shop('pg')
    const [one, other] = [await shop.replica('alone'), await shop.replica('alone')]
    const conflict = () => Promise.reject(Object.assign(new Error('conflict'), { retryable: true }))
    expect(await failure(one.book({ key: 'a', attempts: 3 }, 1, conflict))).toMatchObject({ message: 'conflict' })
    expect(shop.runs).toBe(3)

    const winner = gate()
    let won: Promise<string> | undefined
    const loser = one.book({ key: 'b', attempts: 100 }, 2, () => {
      won ??= outside(() => other.book({ key: 'b' }, 2, winner.pass))
      return conflict()
    })
    await winner.reached
    winner.open()
    expect(await loser).toBe(await won)
    expect(await idsIn(shop.flights)).toEqual([2])
  })

  test('a NestJS method takes its key from its arguments, and never drops it to join another transaction', async () => {
    const shop = await servers.shop('pg')
    const { concordat, flights } = await shop.replica('alone')
    class Trips {}
    let user: number | undefined = 7
    const method = { value: (id: number, _key?: string): Promise<number> => flights.book(id).then(() => id) }
    GlobalTransaction({ key: (_id, key) => key, scope: () => user!, fingerprint: String })(
      Trips.prototype,
      'book',
      method,
    )
    const [{ key: injected }] = Reflect.getMetadata('self:properties_metadata', Trips)
    const book = method.value.bind({ [injected]: concordat })

    expect([await book(1, 'a'), await book(1, 'a'), await book(2, 'b')]).toEqual([1, 1, 2])
    expect(await failure(book(3, 'a'))).toMatchObject({ code: 'KEY_REUSED' })
    expect(await failure(concordat.transaction(() => book(4, 'c')))).toMatchObject({ code: 'TXN_NESTED' })
    await concordat.transaction(() => book(5))
    user = 8
    expect(await book(6, 'a')).toBe(6)
    user = undefined
    expect(await failure(book(7, 'a'))).toMatchObject({ code: 'INVALID_OPTIONS', key: 'scope' })
    expect(await idsIn(shop.flights)).toEqual([1, 2, 5, 6])
  })

  test('P11: a repeat takes effect once if the previous release had the first call, or has the repeat', {
    tags: ['previous-release'],
  }, async () => {
    const shop = await servers.shop('pg')
    const { concordat } = await shop.replica('alone')
    const load = (name: string) => import(pathToFileURL(join(previousReleaseFolder, `dist/exports/${name}.js`)).href)
    const { url, schema } = shop.flightsPlace
    const pool = new pg.Pool({ connectionString: url, options: `-c search_path=${schema}` })
    onTestFinished(() => pool.end())
    const decideIn = (await load('postgres')).postgres(pool, { name: 'flights' })
    const previous = new (await load('concordat')).Concordat({ decideIn, create: true })
    onTestFinished(() => previous.close())
    let runs = 0
    const before = (key: string) => previous.transaction({ key, fingerprint: 'body' }, () => ++runs)
    const after = (key: string, scope = 'Ann') =>
      concordat.transaction({ key, scope, fingerprint: 'body' }, () => ++runs)
    expect([await before('a'), await after('a'), await after('b'), await before('b')]).toEqual([1, 1, 2, 2])

    // No repeat keeps a row without a scope from expiring.
    await shop.flights.query('UPDATE concordat_key SET expires_ms = 1')
    await after('a', 'Bob')
    await concordat.resolve()
    expect(await after('a', 'Bob')).toBe(3)
  })

  test('NestJS methods do not share keys, even if their classes inherit them', async () => {
    const { concordat } = await (await servers.shop('pg')).replica('alone')
    let runs = 0
    class Payments {
      async charge(_key: string): Promise<number> {
        return ++runs
      }
      async refund(_key: string): Promise<number> {
        return ++runs
      }
    }
    for (const name of ['charge', 'refund'] as const) {
      const method = { value: Payments.prototype[name] }
      GlobalTransaction({ key: String, fingerprint: String })(Payments.prototype, name, method)
      Payments.prototype[name] = method.value
    }
    class Donations extends Payments {}
    const [{ key: injected }] = Reflect.getMetadata('self:properties_metadata', Payments)
    const services = [new Payments(), new Donations()].map((each) => Object.assign(each, { [injected]: concordat }))
    const results = []
    for (const each of [...services, ...services]) results.push(await each.charge('a'), await each.refund('a'))
    expect(results).toEqual([1, 2, 3, 4, 1, 2, 3, 4])
  })

  test('a process deletes expired keys by itself, and exits without close()', async () => {
    const { url, schema } = await servers.place('pg')
    const program = `
      import { setTimeout } from 'node:timers/promises'
      import { Concordat } from 'concordat'
      import { postgres } from 'concordat/postgres'
      import pg from 'pg'
      const pool = new pg.Pool({ connectionString: '${url}', options: '-c search_path=${schema}', allowExitOnIdle: true })
      const decideIn = postgres(pool, { name: 'flights' })
      const concordat = new Concordat({ decideIn, create: true, keys: { keepMs: 1000 } })
      console.log(await concordat.transaction({ scope: 'test', key: 'a' }, () => 'first'))
      while ((await pool.query('SELECT 1 FROM concordat_key')).rowCount > 0) await setTimeout(100)
      console.log(await concordat.transaction({ scope: 'test', key: 'a' }, () => 'second'))
      console.log(await new Concordat({ decideIn }).transaction({ scope: 'test', key: 'b' }, () => 'for a day'))`
    const process = TestProcess.node(['--input-type=module', '--eval', program], { cwd: root })
    expect(await process.outputAt(0)).toBe('first\nsecond\nfor a day\n')
  })
}
