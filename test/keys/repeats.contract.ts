import { expect, test } from 'vitest'
import { Relay } from '../deciding-database/relay.support.ts'
import { failure } from '../support/fixtures.support.ts'
import { booked, type Driver, idsIn, isPostgres, MODES, type Servers, testSome } from './shop.support.ts'

/** Calls that follow each other. */
export function testRepeats(servers: Servers, driver: Driver): void {
  testSome(driver, MODES)(
    'P11: a repeated call returns the stored result without running the callback',
    async (mode) => {
      const shop = await servers.shop(driver)
      const [one, other] = [await shop.replica(mode), await shop.replica(mode)]
      const refused = one.book({ key: 'a', fingerprint: 'other' }, 9, () => Promise.reject(new Error('sold out')))
      expect(await failure(refused)).toMatchObject({ message: 'sold out' })
      expect(await shop.keys()).toBe(0)

      const call = { key: 'a', fingerprint: 'Ann' }
      const first = await one.book(call, 1)
      expect([await one.book(call, 1), await other.book(call, 1)]).toEqual([first, first])
      for (const fingerprint of ['Bob', '', undefined])
        expect(await failure(other.book({ key: 'a', fingerprint }, 2))).toMatchObject({
          code: 'KEY_REUSED',
          retryable: false,
        })
      for (const key of [undefined, null]) await one.book({ key, fingerprint: 'Ann' }, 3)
      expect([shop.runs, await shop.keys(), await shop.bookings()]).toEqual([4, 1, booked(mode, 1, 3, 3)])
    },
  )

  testSome(driver, MODES)(
    'each scope has its own result, which lasts although the first scope’s key is older',
    async (mode) => {
      const shop = await servers.shop(driver)
      const { concordat, book } = await shop.replica(mode)
      const call = (scope: string) => book({ key: '1', scope, fingerprint: scope }, scope.length)
      const ofAnn = await call('Ann')
      await shop.flights.query('UPDATE concordat_key SET expires_ms = 1')
      const others = await Promise.all(['Bobby', 'Bobby', 'Cleo'].map(call))
      await concordat.resolve()
      expect(await Promise.all(['Ann', 'Bobby', 'Bobby', 'Cleo'].map(call))).toEqual([ofAnn, ...others])
      expect(await shop.bookings()).toEqual(booked(mode, 3, 4, 5))
    },
  )

  test('keys are compared byte by byte', async () => {
    const shop = await servers.shop(driver)
    const { concordat } = await shop.replica('alone')
    const long = '😀'.repeat(511)
    const keys = [
      'a',
      'A',
      'a ',
      ' ',
      '\0',
      'a\0',
      '\u00e4',
      'a\u0308',
      '\ud800',
      '\udc00',
      '\ufffd',
      "'\\?$1",
      `${long}ab`,
      `${long}ac`,
    ]
    const call = (key: string, result: string) => concordat.transaction({ scope: 'test', key }, () => result)
    for (const key of keys) expect(await call(key, key)).toBe(key)
    for (const key of keys) expect(await call(key, 'again')).toBe(key)
  })

  test('the largest result is stored, and one that cannot be stored rolls the work back', async () => {
    const shop = await servers.shop(driver)
    const { concordat, flights } = await shop.replica('deciding')
    const call = (result: unknown) =>
      concordat.transaction({ scope: 'test', key: 'a' }, () => flights.book(1).then(() => result))
    const largest = 'x'.repeat(256 * 1024 - 2)
    for (const result of [`${largest}x`, { rows: [new Map()] }])
      expect(await failure(call(result))).toMatchObject({ code: 'KEY_RESULT_INVALID', retryable: false })
    expect([await call(largest), await call(undefined)]).toEqual([largest, largest])
    expect(await shop.bookings()).toEqual([[1], []])
  })

  testSome(driver, MODES)('the key is stored whatever the callback does with its home', async (mode) => {
    const shop = await servers.shop(driver)
    const { concordat, flights, hotels } = await shop.replica(mode)
    const elsewhere = () => (mode === 'alone' ? undefined : hotels.book(1))
    const callbacks: Record<string, () => Promise<unknown>> = {
      nothing: async () => {},
      'only elsewhere': async () => elsewhere(),
      reads: () => Promise.all([idsIn(flights), mode === 'alone' || idsIn(hotels)]),
      locks: () => flights.query('SELECT id FROM bookings FOR UPDATE').then(elsewhere),
      'rolls back': () => flights.rollBack((query) => query('INSERT INTO bookings (id) VALUES (9)')).then(elsewhere),
    }
    for (const [key, callback] of Object.entries(callbacks)) {
      const call = () => concordat.transaction({ scope: 'test', key }, ({ txid }) => callback().then(() => txid))
      expect(await call(), key).toBe(await call())
    }
    expect(await shop.bookings()).toEqual([[], mode === 'alone' ? [] : [1, 1, 1]])
  })

  test('a callback that only locks in the home keeps its lock until the other database has committed', async () => {
    const shop = await servers.shop(driver)
    await shop.flights.book(1)
    const relay = await Relay.before(shop.hotelsPlace.url)
    const { concordat, flights, hotels } = await shop.replica('deciding', { hotelsUrl: relay.url })
    const holding = relay.hold('COMMIT PREPARED')
    const call = concordat.transaction({ scope: 'test', key: 'a' }, async () => {
      await flights.query('SELECT id FROM bookings FOR UPDATE')
      await hotels.book(1)
    })
    const commit = await holding
    const probe = await shop.flights.query('SELECT id FROM bookings FOR UPDATE SKIP LOCKED')
    // On a very busy machine, recovery may have committed the other branch already.
    expect(probe.length).toBeLessThanOrEqual((await idsIn(shop.hotels)).length)
    await commit.deliver()
    await call
  })

  testSome(driver, ['deciding', 'embedded'] as const)(
    'a repeated call waits until the other database has committed',
    async (mode) => {
      const shop = await servers.shop(driver)
      const relay = await Relay.before(shop.hotelsPlace.url)
      const [one, other] = [await shop.replica(mode, { hotelsUrl: relay.url }), await shop.replica(mode)]
      const holding = relay.hold('COMMIT PREPARED')
      const first = one.book({ key: 'a' }, 1)
      const commit = await holding
      const startedMs = performance.now()
      const repeat = other
        .book({ key: 'a' }, 1)
        .then(async () => [await idsIn(shop.hotels), performance.now() - startedMs] as const)
      await expect
        .poll(async () => (await shop.flights.query('SELECT id FROM concordat_key WHERE asked > 0')).length)
        .toBe(1)
      await commit.deliver()
      const [ids, waitedMs] = await repeat
      // Like the first caller, it waits for five seconds at most.
      expect(ids.length === 1 || waitedMs >= 5_000).toBe(true)
      await first
    },
  )

  test('P11: after an unknown outcome, the caller calls again', async () => {
    const shop = await servers.shop(driver)
    const relay = await Relay.before(shop.flightsPlace.url)
    const { concordat } = await shop.replica('alone', { flightsUrl: relay.url })
    await concordat.transaction({ scope: 'test', key: 'first use' }, () => {})
    for (const [key, end] of [
      ['committed', 'deliver'],
      ['rolled back', 'lose'],
    ] as const) {
      let runs = 0
      // A prepared statement of the pipeline is sent by its name.
      const marker = isPostgres(driver) ? Buffer.from('1').toString('base64') : 'ONE PHASE'
      const holding = relay.hold(marker)
      const call = () => concordat.transaction({ scope: 'test', key }, () => ++runs)
      const first = failure(call())
      const commit = await holding
      commit.cutClient()
      expect(await first).toMatchObject({
        code: 'TXN_OUTCOME_UNKNOWN',
        retryable: true,
        message: expect.stringMatching(/call again with the same key/),
      })
      const repeat = call()
      await commit[end]()
      expect(await repeat).toBe(end === 'deliver' ? 1 : 2)
    }
  })
}
