import { expect, onTestFinished, test, vi } from 'vitest'
import type { TransactionOptions } from '../../src/client/index.ts'
import { type Driver, isPostgres, MODES, type Mode, type Servers } from './shop.support.ts'
import { WireTap } from './wire-tap.support.ts'

/** Claims and checks in the background only add round trips, so the smallest count is that of the transaction itself. */
const ROUNDS_MIN = 4
const ROUNDS_MAX = 200

interface Setup {
  readonly options?: object
  readonly isProxied?: boolean
  readonly internals?: 'off'
}

const OTHER_SETUPS: readonly Setup[] = [{ isProxied: true }, { options: { compress: true } }, { internals: 'off' }]

export function testRoundTrips(servers: Servers, driver: Driver): void {
  async function expectAdded(added: number, mode: Mode, { options = {}, isProxied, internals }: Setup): Promise<void> {
    if (internals !== undefined) vi.stubEnv('CONCORDAT_DRIVER_INTERNALS', internals)
    onTestFinished(() => void vi.unstubAllEnvs())
    const shop = await servers.shop(driver)
    const tap = await WireTap.before(shop.flightsPlace.url)
    tap.renumbers = isProxied === true
    const { book } = await shop.replica(mode, { flightsUrl: tap.url, pool: { options } })
    const count = async (call: TransactionOptions): Promise<number> => {
      const before = tap.roundTrips
      await book(call, 1)
      return tap.roundTrips - before
    }
    let [without, withKey] = [Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
    for (let round = 0; round < ROUNDS_MAX && (round < ROUNDS_MIN || withKey > without + added); round++) {
      without = Math.min(without, await count({}))
      withKey = Math.min(withKey, await count({ key: `k${round}` }))
    }
    expect(withKey).toBeLessThanOrEqual(without + added)
  }

  const together: Setup = isPostgres(driver) ? {} : { options: { multipleStatements: true } }
  test.for(MODES)('a key adds at most one round trip: %s', (mode) => expectAdded(1, mode, together))

  if (!isPostgres(driver)) {
    const added = driver === 'MariaDB' ? 1 : 4
    test.for(MODES)(`without multipleStatements, a key adds at most ${added}: %s`, (mode) =>
      expectAdded(added, mode, {}),
    )
    test.for(OTHER_SETUPS)('with multipleStatements, it adds at most one in any setup: %j', (setup) =>
      expectAdded(1, 'alone', { ...setup, options: { ...setup.options, multipleStatements: true } }),
    )
  }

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
