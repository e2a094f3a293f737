// Settings of a server under which a commit could be lost unnoticed, or a lock could outlive its transaction.
import mysql2 from 'mysql2/promise'
import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { newIdentity } from '../../lab/contracts/resource.contract.ts'
import { describeEach, tagsOf } from '../../lab/support/base/tags.ts'
import { Concordat } from '../../src/client/index.ts'
import { resourceFromUrl } from '../../src/databases/from-url.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { failure } from '../support/fixtures.support.ts'
import { connect, type Database, type Driver, eachDriver, isPostgres, Servers } from './deployment.support.ts'
import { idsIn } from './scenes.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

/** An application with a single database. */
function alone({ resource }: Pick<Database, 'resource'>): Concordat {
  const concordat = new Concordat({ decideIn: resource })
  onTestFinished(() => concordat.close())
  return concordat
}

async function newDatabase(driver: Driver): Promise<string> {
  return servers.database(driver, await servers.deciding(driver))
}

/** Creates a user that may use only `bookings`. @returns its URL */
async function modestUser(url: string, name: string): Promise<string> {
  await connect('pg', url, 'admin').query(`CREATE ROLE ${name} LOGIN; GRANT ALL ON bookings TO ${name}`)
  return Object.assign(new URL(url), { username: name }).href
}

eachDriver(['pg'])('the idle limit with %s', (driver) => {
  test('a branch has it from its first statement, and its session returns to the pool without it', async () => {
    const database = connect(driver, await newDatabase(driver), 'flights', 1)
    const setting = isPostgres(driver) ? `current_setting('idle_in_transaction_session_timeout')` : '@@wait_timeout'
    const read = async () => Number.parseInt(String((await database.query(`SELECT ${setting} AS value`))[0]?.value), 10)
    const [concordat, before] = [alone(database), await read()]
    expect(await concordat.transaction({ timeoutMs: 20_000 }, read)).toBe(25)
    expect(await concordat.transaction(() => database.book(1).then(read))).toBe(35)
    expect(await read()).toBe(before)

    await database.query(
      isPostgres(driver) ? `SET idle_in_transaction_session_timeout = '20s'` : 'SET wait_timeout = 20',
    )
    if (!isPostgres(driver)) expect(await concordat.transaction(read), 'a stricter limit stays').toBe(20)
  })

  test('P7: the database releases the locks of a branch whose process sends nothing more', async () => {
    const url = await newDatabase(driver)
    const branch = await connect(driver, url, 'flights').resource.begin(newIdentity(), { idleMsMax: 1_000 })
    onTestFinished(() => branch.handOver())
    const session = branch.session as { query?(sql: string): unknown; unsafe?(sql: string): unknown }
    await (session.unsafe ?? session.query)!.call(session, 'INSERT INTO bookings (id) VALUES (1)')
    const other = connect(driver, url, 'other')
    await alone(other).transaction({ timeoutMs: 10_000 }, () => other.book(1))
  })
})

describeEach(['pg', 'postgres.js'] as const, (driver) => tagsOf(driver, true))(
  'synchronous_commit with %s',
  (driver) => {
    test('P3: a transaction in one database is on disk when it returns, even if the setting is off', async () => {
      const url = await newDatabase(driver)
      await connect(driver, url, 'admin').query(
        `ALTER DATABASE ${new URL(url).pathname.slice(1)} SET synchronous_commit = off`,
      )
      const database = connect(driver, url, 'flights')
      const concordat = alone(database)
      for (const id of [1, 2, 3]) {
        const [{ lsn } = {}] = await concordat.transaction(async () => {
          await database.book(id)
          return database.query('SELECT pg_current_wal_insert_lsn()::text AS lsn')
        })
        expect(await database.query(`SELECT 1 WHERE pg_current_wal_flush_lsn() > '${lsn}'`)).toHaveLength(1)
      }
    })
  },
)

describeEach(['MariaDB', 'MySQL'] as const, (driver) => tagsOf(driver, false))('the log of %s', (driver) => {
  test('P3: a branch is refused as soon as the server stops flushing it, unless that is allowed', async () => {
    const url = await newDatabase(driver)
    const [database, pool] = [connect(driver, url, 'hotels'), mysql2.createPool(url)]
    const [concordat, careless] = [alone(database), mysql(pool, { name: 'careless', allowUnflushed: true })]
    const setFlush = (value: number) => database.query(`SET GLOBAL innodb_flush_log_at_trx_commit = ${value}`)
    onTestFinished(() => setFlush(1).then(() => pool.end()))
    await concordat.transaction(() => database.book(1))
    for (const value of [0, 2]) {
      await setFlush(value)
      expect(await failure(concordat.transaction(() => database.book(2)))).toMatchObject({
        code: 'RESOURCE_MISCONFIGURED',
        message: expect.stringMatching(/innodb_flush_log_at_trx_commit.*allowUnflushed/),
      })
    }
    await alone({ resource: careless }).transaction(() => careless.query('INSERT INTO bookings (id) VALUES (3)'))
    await setFlush(1)
    await concordat.transaction(() => database.book(4))
    expect(await idsIn(database)).toEqual([1, 3, 4])
  })
})

describe('PostgreSQL without the option witness', () => {
  const hasTable = async ({ query }: Database) =>
    (await query(`SELECT to_regclass('concordat_witness') AS name`))[0]?.name !== null

  test('a prepared branch writes a witness row, and the deciding database gets no table for them', async () => {
    const app = await servers.deployment('pg')
    const txid = await app.replica().book(1)
    expect(await app.hotels.query('SELECT gid FROM concordat_witness')).toEqual([{ gid: `cdt_decide-in_${txid}_0` }])
    expect(await hasTable(app.flights)).toBe(false)
  })

  test('a user that may not create the table is refused only when it prepares, and until another has created it', async () => {
    const app = await servers.deployment('pg')
    const { concordat, hotels, book } = app.replica({ hotelsUrl: await modestUser(app.hotelsUrl, 'modest') })
    await concordat.transaction(() => hotels.book(1))
    const { message } = (await failure(book(2))) as Error
    expect([await app.bookings(), await app.prepared()]).toEqual([[[], [1]], 0])
    await app.hotels.query(`${/CREATE TABLE.* TO/s.exec(message)?.[0]} modest`)
    await book(2)
  })

  test('the users whose branches the coordinators end may write to a table that the coordinators have created', async () => {
    const app = await servers.deployment('pg')
    const hotelsUrl = await modestUser(app.hotelsUrl, 'application')
    await app.hotels.query(
      'CREATE ROLE coordinator LOGIN IN ROLE application; GRANT CREATE ON SCHEMA public TO coordinator',
    )
    const url = Object.assign(new URL(hotelsUrl), { username: 'coordinator' }).href
    const coordinators = await resourceFromUrl(url, { name: 'hotels' })
    await coordinators.check().finally(() => coordinators.inDoubt.close())
    expect(await hasTable(app.hotels)).toBe(true)
    await app.replica({ hotelsUrl }).book(1)
  })
})

test('P9: a PostgreSQL that hides its timeline decides only with synchronousFailover', async () => {
  const app = await servers.deployment('pg')
  const flightsUrl = await modestUser(app.flightsUrl, 'blind')
  await app.flights.query(
    'GRANT CREATE ON SCHEMA public TO blind; REVOKE ALL ON FUNCTION pg_control_system FROM PUBLIC',
  )
  const refusal = { retryable: false, message: expect.stringMatching(/pg_control_system.*synchronousFailover/) }
  expect(await failure(app.replica({ flightsUrl }).book(1))).toMatchObject(refusal)
  await app.replica({ flightsUrl, synchronousFailover: true }).book(2)
  expect(await app.bookings()).toEqual([[2], [2]])
})
