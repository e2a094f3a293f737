import mysql2 from 'mysql2/promise'
import pg from 'pg'
import postgresJs from 'postgres'
import { expect, onTestFinished, test } from 'vitest'
import { tagsOf, testEach } from '../../lab/support/base/tags.ts'
import { ScriptedCoordinators } from '../../lab/support/client/scripted-coordinators.ts'
import { Concordat, service, Tenants } from '../../src/client/index.ts'
import { mysql } from '../../src/databases/mysql/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { outside } from '../../src/databases/sql/index.ts'
import type { Database } from '../isolation/database.support.ts'
import { failure, testPool, testServers } from '../support/fixtures.support.ts'
import { until } from '../support/waiting.support.ts'
import { closedWithTest, helpersIn, isolation, PATIENT, sharedDatabases, valueIn } from './databases.support.ts'

const databaseOf = sharedDatabases()
const slow = { tags: ['slow'] }

const scripted = (): Concordat => closedWithTest(Concordat.over(new ScriptedCoordinators(), { isolation, ...PATIENT }))

async function banks(): Promise<{ a: Database; b: Database; concordat: Concordat }> {
  const [a, b] = await Promise.all([databaseOf('PostgreSQL'), databaseOf('PostgreSQL', 1)])
  const options = { decideIn: a.resource, resources: [b.resource], create: true, isolation, ...PATIENT } as const
  return { a, b, concordat: closedWithTest(new Concordat(options)) }
}

test.for([2, 10])(
  'a reader with %i attempts keeps out the writers that had aborted it, and they wait',
  slow,
  async (attempts) => {
    const { a, b, concordat } = await banks()
    await a.direct('CREATE OR REPLACE FUNCTION debit() RETURNS void AS $$UPDATE items SET n = n - 1$$ LANGUAGE sql')
    const transfers: Promise<unknown>[] = []
    let wasExcluded = false
    /** Resolves when its first attempt has ended. */
    const transfer = () =>
      new Promise<void>((resolve) => {
        const committed = concordat.transaction({ attempts: 2 }, async (tx) => {
          tx.afterRollback(() => {
            wasExcluded = true
            resolve()
          })
          await a.query('SELECT debit()')
          await b.query('UPDATE items SET n = n + 1')
        })
        transfers.push(committed.then(resolve))
      })
    const total = await concordat.transaction({ attempts }, async () => {
      const first = await valueIn(a.query)
      await outside(transfer)
      return first + (await valueIn(b.query))
    })
    await Promise.all(transfers)
    expect({ total, wasExcluded }).toEqual({ total: 0, wasExcluded: true })
    expect(await valueIn(b.direct)).toBe(Math.min(attempts, 3))
  },
)

test('P12: a transaction in one database takes part, with postgres.js, a key and a role of its own', slow, async () => {
  const { a, b } = await banks()
  await a.direct('DROP ROLE IF EXISTS clerk; CREATE ROLE clerk; GRANT ALL ON items TO clerk')
  onTestFinished(async () => void (await a.direct('REVOKE ALL ON items FROM clerk')))
  const sql = postgresJs(a.url, { max: 4, onnotice() {} })
  onTestFinished(() => sql.end())
  const own = postgres(sql, { name: 'own' })
  const concordat = closedWithTest(
    new Concordat({ decideIn: own, resources: [b.resource], create: true, isolation, ...PATIENT }),
  )
  const seen: number[] = []
  await concordat.transaction({ scope: 'test', attempts: 10, key: 'copy' }, async () => {
    await own.sql`SET LOCAL ROLE clerk`
    seen.push((await own.sql`SELECT n FROM items`)[0]!.n)
    // Plain SERIALIZABLE would commit both, in the opposite order.
    if (seen.length === 1)
      await outside(() => concordat.transaction({ attempts: 10 }, () => own.sql`UPDATE items SET n = 7`))
    await b.query(`UPDATE items SET n = ${seen.at(-1)}`)
  })
  expect([seen[0], await valueIn(b.direct)]).toEqual([0, 7])
})

test('close() leaves no helper and no row, and doctor finds the tables usable', slow, async () => {
  const { a, b, concordat } = await banks()
  await concordat.transaction({ attempts: 10 }, () => Promise.all([valueIn(a.query), valueIn(b.query)]))
  await concordat.close()
  await until('no helper is left', async () => (await helpersIn(a)).length + (await helpersIn(b)).length === 0)
  await until('no row is left', async () => (await a.direct('SELECT FROM concordat_conflict')).length === 0)
  expect(await a.resource.inspection!.examine()).toContainEqual(
    expect.objectContaining({ what: 'globallySerializable' }),
  )
})

test('a user without privileges gets the statements that grant them, also from doctor', slow, async () => {
  const { a, concordat } = await banks()
  await concordat.transaction({ attempts: 10 }, () => valueIn(a.query))
  await concordat.close()
  await a.direct('CREATE ROLE teller LOGIN')
  const teller = postgres(testPool({ connectionString: a.url.replace('postgres@', 'teller@') }), { name: 'teller' })
  const tellers = scripted()
  const read = () => tellers.transaction({ attempts: 10 }, () => teller.query('SELECT'))
  const { code, message } = await failure(read())
  expect(code).toBe('RESOURCE_MISCONFIGURED')
  expect(await teller.inspection!.examine()).toContainEqual(expect.objectContaining({ what: 'serializableTables' }))
  await a.direct(/run: (.*); and leave/.exec(String(message))![1]!)
  await read()
})

test.for([
  'SET TRANSACTION READ ONLY',
  'set transaction isolation level repeatable read',
  'SELECT 1; SET LOCAL transaction_read_only = on',
])('%s is refused', slow, async (sql) => {
  const { a, concordat } = await banks()
  expect(await failure(concordat.transaction(() => a.query(sql)))).toMatchObject({ code: 'BRANCH_STATEMENT_REFUSED' })
})

test('a PostgreSQL that cannot give the level is refused', slow, async () => {
  const a = await databaseOf('PostgreSQL')
  const unprepared = await testServers().startPostgres({ settings: { max_prepared_transactions: '0' } })
  // A pooler gives its clients numbers of its own.
  const pooled = testPool({ connectionString: a.url }).on('connect', (client) =>
    Object.assign(client, { processID: 1 }),
  )
  for (const [pool, advice] of [
    [testPool({ connectionString: unprepared.url() }), 'max_prepared_transactions'],
    [testPool({ connectionString: a.url, max: 1 }), 'at least two'],
    [pooled, 'option settle'],
  ] as const) {
    const decideIn = postgres(pool, { name: 'unfit' })
    const concordat = closedWithTest(new Concordat({ decideIn, isolation }))
    const refusal = { code: 'RESOURCE_MISCONFIGURED', message: expect.stringContaining(advice) }
    expect(await failure(concordat.transaction(() => decideIn.query('SELECT')))).toMatchObject(refusal)
    await concordat.transaction({ isolation: 'serializable' }, () => decideIn.query('SELECT'))
  }
  const settled = postgres(pooled, { name: 'settled', settle: testPool({ connectionString: a.url, max: 1 }) })
  await scripted().transaction({ attempts: 10 }, () => settled.query('UPDATE items SET n = 1'))
})

test('MariaDB without witness rows is refused', { tags: ['slow', 'mariadb'] }, async () => {
  const pool = mysql2.createPool((await databaseOf('MariaDB')).url)
  onTestFinished(() => pool.end())
  const hotels = mysql(pool, { name: 'hotels', witness: false })
  expect(await failure(scripted().transaction(() => hotels.query('SELECT 1')))).toMatchObject({
    code: 'RESOURCE_MISCONFIGURED',
    message: expect.stringContaining('witness rows'),
  })
})

testEach(['MariaDB', 'MySQL'] as const, (product) => tagsOf(product, false))(
  'P12: %s keeps the read locks of a nested transaction that was rolled back',
  async (product) => {
    const { query, direct } = await databaseOf(product)
    await scripted().transaction(async () => {
      for (const sql of ['SAVEPOINT first', 'SELECT * FROM items', 'ROLLBACK TO SAVEPOINT first']) await query(sql)
      const taken = await failure(outside(() => direct('SELECT * FROM items FOR UPDATE NOWAIT')))
      expect(taken.message).toMatch(/lock/i)
    })
  },
)

test('a PostgreSQL tenant is refused', slow, async () => {
  const { url } = await databaseOf('PostgreSQL')
  const open = (name: string) => postgres(new pg.Pool({ connectionString: url, max: 2 }), { name })
  const tenants = new Tenants({ connectionsMax: 4, open })
  onTestFinished(() => tenants.close())
  const read = async () => (await tenants.get('postgres')).query('SELECT')
  expect(await failure(scripted().transaction(read))).toMatchObject({ code: 'TXN_UNSUPPORTED' })
})

test('services and other kinds of databases are refused, even if the callback catches the error', async () => {
  const concordat = scripted()
  const other = { name: 'documents', kind: 'mongodb' } as never
  for (const use of ['service', 'call', 'database'] as const) {
    const error = await failure(
      concordat.transaction(async (tx) => {
        const work = async () =>
          use === 'call' ? tx.headers() : tx.enlist(use === 'service' ? service('cards') : other)
        await work().catch(() => {})
      }),
    )
    expect(error).toMatchObject({ code: 'TXN_UNSUPPORTED', message: expect.stringContaining(isolation) })
  }
  const some = { isolation: { flights: isolation } } as never
  expect(await failure(concordat.transaction(some, () => {}))).toMatchObject({ code: 'INVALID_OPTIONS' })
})
