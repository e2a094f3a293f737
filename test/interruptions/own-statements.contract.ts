import type pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { CuttingProxy } from '../../lab/contracts/cutting-proxy.contract.ts'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { VirtualClock } from '../../lab/support/base/virtual-clock.ts'
import { provesNoCommit } from '../../src/databases/mysql/index.ts'
import { POSTGRES_ERRORS, postgresDriver } from '../../src/databases/postgres/index.ts'
import { failure } from '../support/fixtures.support.ts'
import {
  connect,
  type Database,
  type Driver,
  eachOf,
  nativeOptions,
  nativePg,
  POSTGRES_DRIVERS,
  type Servers,
  withPort,
} from './drivers.support.ts'

type Parser = (text: string) => unknown

/** The options of a pool whose driver applies this parser to every statement. */
function withParser(driver: Driver, type: number, parse: Parser): object {
  if (driver !== 'pg.native')
    return {
      types: { own: { to: type, from: [type], serialize: String, parse } },
      transform: { row: (row: unknown) => row },
    }
  const getTypeParser = (oid: number): Parser => (oid === type ? parse : String)
  return { types: { getTypeParser } satisfies Partial<pg.CustomTypesConfig> }
}

function readRow({ resource }: Database, txid: ReturnType<typeof newIdentity>['txid']) {
  return resource.decisionStore!({ table: 'decisions', create: true }).transact(async (tables) => {
    await tables.state()
    return tables.read(txid)
  })
}

export function ownStatementsContract(servers: Servers): void {
  eachOf(POSTGRES_DRIVERS)('%s', (driver) => {
    test('a prepared branch locks no catalog, also if it has counted the slots', async () => {
      const shop = await servers.shop(driver)
      const clock = new VirtualClock()
      const { resource, send } = connect(driver, shop.url, { clock, witness: true })
      const branch = await resource.begin(newIdentity(), { mayDeferBegin: true })
      await send(branch, 'INSERT INTO seats VALUES ($1, 0)', 1)
      clock.leap(10_000)
      await branch.prepare()
      const locked = await shop.admin.query(
        'SELECT relation::regclass::text FROM pg_locks WHERE pid IS NULL AND relation < 16384',
      )
      await branch.abort()
      expect(locked).toEqual([])
    })
  })

  eachOf(['pg.native', 'postgres.js'])('%s', (driver) => {
    test('P1: whatever the application’s parsers return, a commit row is read as one, or not at all', async () => {
      const shop = await servers.shop(driver)
      const { txid } = newIdentity()
      await readRow(shop.admin, txid)
      await shop.admin.query(`INSERT INTO decisions VALUES ('${txid}', true, 'hotels', 0)`)
      const read = (type: number, parse: Parser) =>
        readRow(connect(driver, shop.url, { own: withParser(driver, type, parse) }), txid)
      const lossless: [number, Parser][] = [
        [16, String],
        [20, BigInt],
        [20, Number],
        [23, String],
      ]
      for (const [type, parse] of lossless)
        expect(await read(type, parse)).toEqual({ txid, isCommitted: true, others: ['hotels'] })
      const lossy: [number, Parser][] = [
        [16, (text) => text === 'true'],
        [16, (text) => ({ text })],
        [16, () => null],
        [20, (text) => Number(text) | 0],
        [2950, (text) => text.replaceAll('-', '')],
      ]
      for (const [type, parse] of lossy) expect((await failure(read(type, parse))).message).toContain(`OID ${type}`)
    })
  })

  eachOf(['pg.native'])('%s', (driver) => {
    test('a lost connection does not inherit the refusal of the statement before it', async () => {
      const shop = await servers.shop(driver)
      const proxy = await CuttingProxy.start(shop.port)
      onTestFinished(() => proxy.close())
      const pool = new (nativePg().Pool)(nativeOptions(withPort(shop.url, proxy.port), false))
      onTestFinished(() => pool.on('error', () => {}).end())
      const session = await postgresDriver(pool).acquire()
      onTestFinished(() => session.discard())
      expect(POSTGRES_ERRORS.isRefusal(await failure(session.run('SELECT 1 / 0')))).toBe(true)
      proxy.cutAt('INSERT', 'answer')
      expect(POSTGRES_ERRORS.isRefusal(await failure(session.run('INSERT INTO seats VALUES (1, 0)')))).toBe(false)
    })
  })

  eachOf(['MariaDB', 'MySQL'])('%s', (driver) => {
    test('in every language, only a branch that still exists proves that nothing was committed', async () => {
      const { query } = connect(driver, (await servers.shop(driver)).url, { max: 1 })
      for (const language of 'en_US de_DE es_ES fr_FR it_IT ja_JP ko_KR nl_NL pl_PL pt_PT ru_RU sv_SE uk_UA zh_CN'.split(
        ' ',
      )) {
        // Some builds of MySQL lack their translations.
        await query(`SET lc_messages = '${language}'`).catch((error) => driver === 'MySQL' || Promise.reject(error))
        const missing = await failure(query("XA END 'x'"))
        await query("XA START 'x'")
        const active = await failure(query("XA COMMIT 'x' ONE PHASE"))
        for (const verb of ['END', 'ROLLBACK']) await query(`XA ${verb} 'x'`)
        expect([language, provesNoCommit(missing), provesNoCommit(active)]).toEqual([language, false, true])
      }
      expect(provesNoCommit(Object.assign(new Error('a proxy’s own words'), { errno: 1399, sqlState: 'XAE07' }))).toBe(
        false,
      )
    })
  })
}
