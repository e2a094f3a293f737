// One process sends a message and stops. Another must find out whether that transaction has committed everywhere.
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { silentLogger } from '../../src/base/index.ts'
import { Concordat, type DecidingDatabaseOptions } from '../../src/client/index.ts'
import { type OutboxOptions, outbox } from '../../src/workflows/messages/index.ts'
import { connect, eachDialect, Servers } from './deployment.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

eachDialect()('an outbox in %s', (driver) => {
  async function open() {
    const preparing = await servers.preparing()
    const server = driver === 'pg' || driver === 'postgres.js' ? preparing : await servers.deciding(driver)
    const shop = connect(driver, await servers.database(driver, server), 'shop', 8)
    const other = async (name: string) => connect('pg', await servers.database('pg', preparing), name, 8)
    const [hotels, cars] = [await other('hotels'), await other('cars')]
    const [published, errors]: [string[], unknown[]] = [[], []]

    function replica(deciding: DecidingDatabaseOptions, options: Partial<OutboxOptions> = {}) {
      const concordat = new Concordat({ ...deciding, create: true, logger: silentLogger })
      const events = outbox(concordat, {
        database: shop.resource,
        name: 'shop',
        create: true,
        publish: async (batch) => void published.push(...batch.map(({ topic }) => topic)),
        logger: { ...silentLogger, warn: (fields) => void errors.push((fields as { err?: unknown }).err) },
        ...options,
      })
      const close = () => events.close().then(() => concordat.close())
      onTestFinished(close)
      const send = (topic: string, work: () => Promise<unknown>) =>
        concordat.transaction(() => work().then(() => events.send({ topic, value: 1 }))).then(close)
      return { start: () => events.start(), send, close }
    }
    const setups = {
      'one database': { decideIn: shop.resource },
      'two databases': { decideIn: shop.resource, resources: [cars.resource] },
      'a list': { decideIn: [shop.resource, cars.resource] },
    }
    return { shop, hotels, cars, published, errors, replica, setups }
  }

  test.each(['one database', 'two databases', 'a list'] as const)(
    'with %s, holds back a message that another database has decided, until waitFor is set',
    async (setup) => {
      const { shop, hotels, cars, published, errors, replica, setups } = await open()
      await replica({ decideIn: hotels.resource, resources: [shop.resource] }).send('foreign', () => hotels.book(1))
      await replica(setups[setup]).send('own', () => cars.query('SELECT 1'))
      const lacking = replica(setups[setup])
      await lacking.start()
      await expect.poll(() => published).toContain('own')
      expect(published).toEqual(['own'])
      await expect.poll(() => errors).toContainEqual(expect.objectContaining({ code: 'UNSAFE_CALL' }))
      await lacking.close()
      await replica(setups[setup], { waitFor: [hotels.resource] }).start()
      await expect.poll(() => published).toContain('foreign')
    },
  )

  test('needs no waitFor for a message of a shard that has left the list, or not joined it yet', async () => {
    const { shop, hotels, cars, published, errors, replica } = await open()
    await replica({ decideIn: [cars.resource], resources: [shop.resource] }).send('own', () => cars.book(1))
    await replica({ decideIn: [shop.resource], resources: [cars.resource, hotels.resource] }).start()
    await expect.poll(() => [...published, ...errors]).not.toEqual([])
    expect(errors).not.toContainEqual(expect.objectContaining({ code: 'UNSAFE_CALL' }))
    await expect.poll(() => published).toContain('own')
  })

  test.each([
    ['lost', []],
    ['cleaned up', ['DELETE FROM concordat_decision_claim', 'UPDATE concordat_decision_meta SET watermark_ms = NOW']],
  ])('needs no waitFor for a message whose own commit row was %s', async (_, statements) => {
    const { shop, cars, published, replica, setups } = await open()
    await replica(setups['two databases']).send('own', () => cars.book(1))
    for (const sql of ['DELETE FROM concordat_decision', ...statements])
      await shop.query(sql.replace('NOW', String(Date.now())))
    await replica(setups['two databases']).start()
    await expect.poll(() => published).toContain('own')
  })
})
