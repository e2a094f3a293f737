import { describe, expect, onTestFinished, test } from 'vitest'
import { ContractInstance, gidOf, newTxid } from '../../lab/contracts/journal.contract.ts'
import { type Gid, parseClusterId } from '../../src/base/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import { mysqlJournal, postgresJournal } from '../../src/participant/sql-journal/open-journal.ts'
import type { ServiceJournal } from '../../src/participant/sql-journal/service-journal.ts'
import { inbox, outbox, type WaitingMessage } from '../../src/workflows/messages/index.ts'
import { Refused, sagas } from '../../src/workflows/saga/index.ts'
import { sendIn } from '../../src/workflows/sql-tables/table-sessions.ts'
import { HOSTILE_SETTINGS, type HostileSetting } from './hostile-settings.support.ts'
import { type Driver, isMysql, migrate, type TableServers, type TestPool } from './servers.support.ts'

const TEXT = 'é€😀 \\n \' " ? :name $1 %'
const VALUE = { text: TEXT, empty: '' }

/** Sagas, outbox, inbox, witness and service journal work in a pool with any of these settings, beside one with the usual ones. */
export function testHostileSessions(servers: TableServers, driver: Driver): void {
  for (const setting of HOSTILE_SETTINGS.filter(({ drivers }) => drivers.includes(driver))) {
    describe(`with ${setting.name}`, { tags: setting.isQuick ? [] : ['slow'] }, () =>
      testSetting(servers, driver, setting),
    )
  }
}

function testSetting(servers: TableServers, driver: Driver, setting: HostileSetting): void {
  /** @param schemaOf the tables that another schema has too */
  const open = async (schemaOf: (pool: TestPool) => string) => {
    const [home, other] = [await servers.schema(driver), await servers.schema(driver)]
    const [hostile, usual, elsewhere] = [home.pool(setting), home.pool(), other.pool()]
    await migrate(elsewhere, schemaOf(elsewhere))
    const change = setting.inTransaction?.(other.name)
    const changeSession = async (): Promise<unknown> => change && hostile.query(change)
    const transaction = (work: () => Promise<unknown>): Promise<unknown> =>
      servers.concordat.transaction({ attempts: 10 }, () => changeSession().then(work))
    return { hostile, usual, change, changeSession, transaction }
  }

  test('messages are published unchanged, in order, and only after their commit', async () => {
    const { concordat } = servers
    const { hostile, usual, transaction } = await open(
      ({ database }) => outbox(concordat, { database, name: 'shop' }).schema,
    )
    const published: WaitingMessage[] = []
    const publish = async (batch: readonly WaitingMessage[]): Promise<void> => void published.push(...batch)
    const events = outbox(concordat, { database: hostile.database, name: 'shop', create: true, publish })
    const others = outbox(concordat, { database: usual.database, name: 'shop' })
    onTestFinished(() => events.close())
    const message = (n: number) => ({ topic: TEXT, key: TEXT, value: { n, ...VALUE }, headers: { [TEXT]: TEXT } })
    const read = ({ topic, key, body, headers }: WaitingMessage) => ({ topic, key, value: JSON.parse(body), headers })

    await transaction(() => events.sendAll([message(1), message(2)]))
    await hostile.transaction((trx) => events.send(message(3), { transaction: trx }))
    await outside(() => events.send(message(4)))
    await outside(() => others.send(message(5)))
    const expected = [1, 2, 3, 4, 5].map(message)
    expect((await others.list()).map(read)).toEqual(expected)
    expect((await events.list()).map(read)).toEqual(expected)

    const uncommitted = concordat.transaction(async () => {
      await others.send({ topic: 'rolled back', value: 0 })
      await outside(async () => {
        await events.start()
        await expect.poll(() => published.length).toBeGreaterThanOrEqual(expected.length)
      })
      throw new Error('sold out')
    })
    await expect(uncommitted).rejects.toThrow('sold out')
    await expect.poll(() => others.list()).toEqual([])
    expect(published.map(read)).toEqual(expected)
  })

  test('the inbox tells ids apart, and deletes them', async () => {
    const { concordat } = servers
    const { hostile, usual, transaction } = await open(
      ({ database }) => inbox(concordat, { database, name: 'x' }).schema,
    )
    const billing = inbox(concordat, { database: hostile.database, name: TEXT, create: true })
    const others = inbox(concordat, { database: usual.database, name: TEXT })
    const ids = ['a😀', 'a😁', 'a?', 'a\\', 'a', 'a ', 'A']
    const done: string[] = []
    for (const id of [...ids, ...ids]) await transaction(() => billing.once(id, () => done.push(id)))
    for (const id of ids) await others.once(id, () => done.push(id))
    expect(done).toEqual(ids)
    expect(await billing.deleteBefore(new Date(Date.now() + 60_000))).toBe(ids.length)
    expect(await usual.query('SELECT id FROM concordat_inbox')).toHaveLength(0)
  })

  test('sagas run, wait, compensate and are deleted', async () => {
    const { concordat } = servers
    const { hostile, usual, changeSession, transaction } = await open(
      ({ database }) => sagas(concordat, { name: 'test', database }).schema,
    )
    const all = sagas(concordat, { name: 'test', database: hostile.database, create: true })
    onTestFinished(() => all.close())
    const calls: unknown[] = []
    const trip = all.define('trip', async (saga, input: typeof VALUE) => {
      const hold = () => changeSession().then(() => calls.push('hold') && input)
      const held = await saga.step(TEXT, hold, { compensate: (result) => void calls.push(result) })
      await saga.call('call', () => void calls.push('call'))
      const answer = await saga.event('paid')
      if (answer === 'no') throw new Refused(TEXT)
      return { held, answer }
    })
    const ids = [`${TEXT}😀`, `${TEXT}😁`] as const
    for (const id of ids) await transaction(async () => expect(await trip.begin(id, VALUE)).toBe(true))
    await transaction(async () => expect(await trip.begin(ids[0], VALUE)).toBe(false))
    await all.start()
    await expect.poll(() => all.counts()).toMatchObject([{ name: 'trip', state: 'waiting', count: 2 }])
    await transaction(async () => {
      expect(await trip.tell(ids[0], 'paid', VALUE)).toBe(true)
      expect(await trip.tell(ids[0], 'paid', VALUE)).toBe(true)
    })
    await outside(() => trip.tell(ids[1], 'paid', 'no'))
    expect(await trip.run(ids[0], VALUE)).toEqual({ held: VALUE, answer: VALUE })
    await expect(trip.run(ids[1], VALUE)).rejects.toThrow(TEXT)
    expect(calls.filter((call) => typeof call !== 'string')).toEqual([VALUE])
    expect(calls.filter((call) => call === 'call')).toHaveLength(2)
    const listed = await sagas(concordat, { name: 'test', database: usual.database }).list()
    expect(listed.map(({ id }) => id).sort()).toEqual(ids)
    expect(await all.deleteEnded(new Date(Date.now() + 60_000))).toBe(2)
    expect(await usual.query('SELECT id FROM concordat_saga_step')).toHaveLength(0)
  })

  test('a service records its branches in its own journal', async () => {
    const journalOf = ({ raw }: TestPool): ServiceJournal<unknown> =>
      isMysql(driver) ? mysqlJournal(raw as never, { create: true }) : postgresJournal(raw as never, { create: true })
    const { hostile, usual, change } = await open((pool) => journalOf(pool).schema)
    const handler = async (sql: unknown): Promise<void> => {
      const send = sendIn(hostile.database.kind, sql)
      for (const statement of change?.split(';') ?? []) await send(statement)
    }
    const { open: openJournal } = journalOf(hostile)
    const world = { open: openJournal, setAside: handler, makeReal: handler, drop: handler }
    const service = await ContractInstance.start({ ...world, effect: async () => 'nothing' })
    const txid = newTxid()
    await service.work(txid)
    expect(await service.prepare(txid)).toBe('commit')
    await service.decide(txid, 'commit')
    const rows = await usual.query('SELECT gid, state FROM concordat_journal')
    expect([...rows]).toEqual([{ gid: gidOf(txid), state: 'committed' }])
  })

  if (isMysql(driver))
    test('witness rows are written to the default database, found, and deleted', async () => {
      const { hostile, usual, transaction } = await open(() => '')
      await usual.query('CREATE TABLE words (n int AUTO_INCREMENT PRIMARY KEY)')
      const [home] = await usual.query('SELECT DATABASE() AS name')
      for (const _ of [1, 2]) await transaction(() => hostile.query(`INSERT INTO ${home?.name}.words VALUES (NULL)`))
      const rows = () => usual.query("SELECT gid FROM concordat_witness WHERE gid NOT LIKE 'forgotten%'")
      const gids = (await rows()).map(({ gid }) => gid as Gid)
      expect(gids).toHaveLength(2)
      const { inDoubt } = hostile.database
      expect(await inDoubt.witnesses?.missing(gids, `${home?.name}.`)).toEqual([])
      await inDoubt.forgetEvidence(parseClusterId('tables'), Date.now() + 60_000)
      expect(await rows()).toEqual([])
    })
}
