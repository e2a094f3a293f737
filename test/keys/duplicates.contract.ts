import { expect, test } from 'vitest'
import type { TransactionOptions } from '../../src/client/index.ts'
import { ISOLATION_LEVELS, outside } from '../../src/databases/sql/index.ts'
import { Relay } from '../deciding-database/relay.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { booked, type Driver, gate, idsIn, isPostgres, type Servers, type Shop, testSome } from './shop.support.ts'
import { WireTap } from './wire-tap.support.ts'

/** The SHA-256 of `a`, as which that key is sent. */
const DIGEST_OF_A = 'ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb'

/** Calls that overlap. */
export function testDuplicates(servers: Servers, driver: Driver): void {
  /** Replicas that call with one key. @returns when each has asked the database */
  async function duplicates(shop: Shop, count: number, call: TransactionOptions) {
    const taps = await Promise.all(Array.from({ length: count }, () => WireTap.before(shop.flightsPlace.url)))
    const replicas = await Promise.all(taps.map(({ url }) => shop.replica('alone', { flightsUrl: url })))
    const asked = Promise.all(taps.map((tap) => tap.sees(DIGEST_OF_A, 1)))
    const results = Promise.all(replicas.flatMap(({ book }) => [book(call, 1), book(call, 1)]))
    await asked
    return { results }
  }

  testSome(driver, ISOLATION_LEVELS.slice(1))(
    'P11: duplicates wait for the first call, and one takes over if it fails',
    async (isolation) => {
      const shop = await servers.shop(driver)
      const call = { key: 'a', isolation }
      const first = gate()
      const failed = failure((await shop.replica('alone')).book(call, 1, first.pass))
      await first.reached
      const { results } = await duplicates(shop, 3, call)
      expect(shop.runs).toBe(1)
      first.fail()
      await failed
      expect(new Set(await results).size).toBe(1)
      expect([shop.runs, await shop.bookings()]).toEqual([2, booked('alone', 1)])
    },
  )

  testSome(driver, ISOLATION_LEVELS)(
    'P11: in a burst, each key takes effect once, and no call fails',
    async (isolation) => {
      const shop = await servers.shop(driver)
      const replicas = await Promise.all([1, 2, 3].map(() => shop.replica('alone')))
      const ids = Array.from({ length: 12 }, (_, id) => id)
      const burst = (id: number) => Promise.all(replicas.map(({ book }) => book({ key: `k${id}`, isolation }, id)))
      for (const results of await Promise.all(ids.map(burst))) expect(new Set(results).size).toBe(1)
      expect([shop.runs, await shop.bookings()]).toEqual([ids.length, booked('alone', ...ids)])
    },
  )

  test('P11: a duplicate waits while the first call is prepared and in doubt', async () => {
    const shop = await servers.shop(driver)
    const relay = await Relay.before(shop.hotelsPlace.url)
    const holding = relay.hold('PREPARE TRANSACTION')
    const first = (await shop.replica('embedded', { hotelsUrl: relay.url })).book({ key: 'a' }, 1)
    const prepare = await holding
    await expect.poll(() => shop.flights.resource.inDoubt.list()).toHaveLength(1)
    const { results } = await duplicates(shop, 2, { key: 'a', isolation: 'repeatable read' })
    await prepare.deliver()
    expect(await results).toEqual(Array(4).fill(await first))
    expect([shop.runs, await shop.bookings()]).toEqual([1, [[1], [1]]])
  })

  test('waiting duplicates leave the pool to the first call', async () => {
    const shop = await servers.shop(driver)
    const [one, other] = [
      await shop.replica('alone', { pool: { max: 3 } }),
      await shop.replica('alone', { pool: { max: 1 } }),
    ]
    const gates = [gate(), gate()]
    const needsBothPools = async (id: number): Promise<void> => {
      await gates[id]!.pass()
      for (const { flights } of [one, other]) await outside(() => idsIn(flights))
    }
    const firsts = gates.map((_, id) => one.book({ key: `k${id}` }, id, () => needsBothPools(id)))
    await Promise.all(gates.map(({ reached }) => reached))
    const repeats = [one, other, one, other].flatMap(({ book }) => [0, 1].map((id) => book({ key: `k${id}` }, id)))
    await other.book({ key: 'unrelated' }, 2)
    for (const { open } of gates) open()
    expect(new Set(await Promise.all([...firsts, ...repeats])).size).toBe(2)
    expect(await shop.bookings()).toEqual(booked('alone', 0, 1, 2))
  })

  test('a duplicate that runs out of time is not told that its request was aborted', async () => {
    const shop = await servers.shop(driver)
    const tap = await WireTap.before(shop.flightsPlace.url)
    const [one, other] = [
      await shop.replica('alone'),
      await shop.replica('alone', { flightsUrl: tap.url, pool: { max: 1 } }),
    ]
    const first = gate()
    const result = one.book({ key: 'a' }, 1, first.pass)
    await first.reached
    const pending = { code: 'KEY_PENDING', retryable: true }
    expect(await failure(one.book({ key: 'a', timeoutMs: 20 }, 1))).toMatchObject(pending)
    // On a busy machine, the time may be over before the database is asked.
    await expect.poll(() => failure(other.book({ key: 'a', timeoutMs: 100 }, 1))).toMatchObject(pending)

    const controller = new AbortController()
    const polled = tap.sees(DIGEST_OF_A, 1)
    const cancelled = [one, other].map(({ book }) => failure(book({ key: 'a', signal: controller.signal }, 1)))
    await polled
    controller.abort()
    expect(await Promise.all(cancelled)).toMatchObject([{ reason: 'cancelled' }, { reason: 'cancelled' }])
    first.open()
    expect([await other.book({ key: 'a' }, 1), shop.runs]).toEqual([await result, 1])

    const timeout = isPostgres(driver) ? 'SHOW lock_timeout' : 'SELECT @@innodb_lock_wait_timeout'
    const inCallback = await other.concordat.transaction({ scope: 'test', key: 'b' }, () =>
      other.flights.query(timeout),
    )
    expect(inCallback).toEqual(await shop.flights.query(timeout))
  })
}
