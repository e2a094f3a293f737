import { expect, test } from 'vitest'
import type { TransactionOptions } from '../../src/client/index.ts'
import { type Driver, isPostgres, MODES, type Servers } from './shop.support.ts'
import { WireTap } from './wire-tap.support.ts'

/** Claims and checks in the background only add round trips, so the smallest count is that of the transaction itself. */
const ROUNDS_MIN = 4
const ROUNDS_MAX = 200

export function testRoundTrips(servers: Servers, driver: Driver): void {
  const pools = isPostgres(driver) ? [{}] : [{}, { multipleStatements: true }]
  const cases = MODES.flatMap((mode) => pools.map((options) => [mode, options] as const))

  test.for(cases)('a key adds at most one round trip: %s %j', async ([mode, options]) => {
    const shop = await servers.shop(driver)
    const tap = await WireTap.before(shop.flightsPlace.url)
    const { book } = await shop.replica(mode, { flightsUrl: tap.url, pool: { options } })
    const count = async (call: TransactionOptions): Promise<number> => {
      const before = tap.roundTrips
      await book(call, 1)
      return tap.roundTrips - before
    }
    let [without, withKey] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
    for (let round = 0; round < ROUNDS_MAX && (round < ROUNDS_MIN || withKey > without + 1); round++) {
      without = Math.min(without, await count({}))
      withKey = Math.min(withKey, await count({ key: `k${round}` }))
    }
    expect(withKey).toBeLessThanOrEqual(without + 1)
  })

  test('an application without keys sends nothing about them, and needs no table', async () => {
    const shop = await servers.shop(driver)
    const tap = await WireTap.before(shop.flightsPlace.url)
    const { concordat, book } = await shop.replica('deciding', { flightsUrl: tap.url })
    await book({ key: undefined }, 1)
    await concordat.resolve()
    await concordat.close()
    expect([tap.sent.includes('concordat_decision'), tap.sent.includes('concordat_key')]).toEqual([true, false])
  })
}
