// The suites of this folder also run with the oldest supported versions, and with CONCORDAT_DRIVER_INTERNALS=off. So they cover the code
// that depends on a driver's version or on its private members, and they need nothing but their server.
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { joinedBranchContract } from '../../lab/contracts/joined-branch.contract.ts'
import { type ContractWorld, resourceContract } from '../../lab/contracts/resource.contract.ts'
import { Concordat, runNested } from '../../src/client/index.ts'
import { mysqlFromUrl } from '../../src/databases/mysql/index.ts'
import { postgresFromUrl } from '../../src/databases/postgres/index.ts'
import { expectStopped } from '../interruptions/cancel.contract.ts'
import { connect, isPostgres, joinedWorld, open, Servers } from '../interruptions/drivers.support.ts'
import { testStalls } from '../interruptions/stalls.contract.ts'
import { testAgainstDriver } from './differential.contract.ts'

type Driver = 'pg' | 'postgres.js' | 'MySQL'
type Session = Partial<Record<'query' | 'unsafe', (sql: string, values?: unknown[]) => Promise<unknown>>>

/** @returns the servers, for further tests */
export function sqlDriverContract(driver: Driver): Servers {
  const servers = new Servers()
  afterAll(() => servers.close())

  resourceContract('a resource', () => contractWorld(driver, servers))
  joinedBranchContract(driver === 'MySQL' ? driver : 'PostgreSQL', () => joinedWorld(servers, driver))

  describe('as the deciding database', () => {
    async function deciding() {
      const shop = await servers.shop(driver)
      const [flights, hotels] = [connect(driver, shop.url), connect(driver, shop.url, { name: 'hotels' })]
      const resources = [hotels.resource]
      const concordat = new Concordat({ decideIn: flights.resource, resources, create: true })
      onTestFinished(() => concordat.close())
      /** Writes `id` and the next one, in two branches. */
      const book = async (id: number): Promise<number> => {
        await flights.query(`INSERT INTO seats VALUES (${id}, 0)`)
        await hotels.query(`INSERT INTO seats VALUES (${id + 1}, 0)`)
        return id
      }
      return { shop, concordat, book }
    }
    const soldOut = () => Promise.reject(new Error('sold out'))

    test('plain calls commit together, and are undone with their transaction or their nested method', async () => {
      const { shop, concordat, book } = await deciding()
      await expect(concordat.transaction(() => book(1).then(soldOut))).rejects.toThrow('sold out')
      const txid = await concordat.transaction(async (tx) => {
        await book(3)
        await expect(runNested(() => book(5).then(soldOut))).rejects.toThrow('sold out')
        return tx.txid
      })
      expect([await shop.ids(), await concordat.outcome(txid)]).toEqual([[3, 4], 'committed'])
    })

    test('a key is free after a failure, and takes effect once', async () => {
      const { shop, concordat, book } = await deciding()
      await expect(concordat.transaction({ scope: 'test', key: 'a' }, () => book(1).then(soldOut))).rejects.toThrow(
        'sold out',
      )
      for (const id of [3, 5]) expect(await concordat.transaction({ scope: 'test', key: 'a' }, () => book(id))).toBe(3)
      expect(await shop.ids()).toEqual([3, 4])
    })
  })

  // The oldest mysql2 can't open TLS to an IP address, so test/interruptions has that case.
  test.each(driver === 'MySQL' ? [false] : [false, true])(
    'an abort stops a waiting statement although the pool is full (TLS: %s)',
    async (hasTls) => {
      const shop = await servers.shop(driver)
      await expectStopped(shop, connect(driver, shop.url, { hasTls }))
    },
  )

  testStalls(servers, driver)
  testAgainstDriver(servers, driver)
  return servers
}

async function contractWorld(driver: Driver, servers: Servers): Promise<ContractWorld<unknown>> {
  const server = await servers.server(driver)
  const database = open(driver, server.url(), { max: 5, witness: true })
  const admin = open(driver, server.url(), {})
  await admin.query('CREATE TABLE t (k varchar(80))')
  const fromUrl = isPostgres(driver) ? postgresFromUrl : mysqlFromUrl
  const { inDoubt: resolver } = await fromUrl(server.url(), { name: 'resolver', witness: true })
  const send = async (session: unknown, sql: string, values?: unknown[]) =>
    (session as Session)[driver === 'postgres.js' ? 'unsafe' : 'query']!(sql, values)
  return {
    resource: database.resource,
    resolver,
    write: (session, key) => send(session, `INSERT INTO t VALUES (${isPostgres(driver) ? '$1' : '?'})`, [key]),
    fail: (session) => send(session, 'SELECT nonsense'),
    send,
    count: async (key) => (await admin.query(`SELECT k FROM t WHERE k = '${key}'`)).length,
    crash: () => server.kill().then(() => server.restart()),
    slow: isPostgres(driver) ? 'SELECT pg_sleep(30)' : 'SELECT SLEEP(30)',
    hasEvidence: true,
    detaches: true,
    close: async () => void (await Promise.all([resolver.close(), database.end(), admin.end()])),
  }
}
