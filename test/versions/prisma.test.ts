import { createRequire } from 'node:module'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { installedPackages } from '../../scripts/lib/packages.ts'
import { Concordat } from '../../src/client/index.ts'
import { postgres } from '../../src/databases/postgres/index.ts'
import { pgPool, protectPrisma } from '../../src/exports/prisma.ts'
import { testPool, testServers } from '../support/fixtures.support.ts'

/** Its packages have other names than those of Prisma 7, so the test installs them beside the others. */
const PRISMA_8 = { '@prisma/orm-postgres': '8.1.0', pg: '8.23.1' }
const BREAK = new Error('the application changed its mind')

async function start(max: number) {
  const connectionString = (await testServers().startPostgres()).url()
  const pool = testPool({ connectionString, max })
  const flights = postgres(pool, { name: 'flights' })
  const concordat = new Concordat({ decideIn: flights, resources: [flights], create: true })
  onTestFinished(() => concordat.close())
  return { pool, flights, concordat }
}

test('pgPool() announces a lent connection, whose session outlasts the set-up of Prisma 8', {
  tags: ['slow'],
}, async () => {
  const { flights, concordat } = await start(1)
  const announced: unknown[] = []
  const pool = pgPool(flights).on('release', (_error, client) => announced.push(client))
  const session = () =>
    concordat.transaction(async () => {
      const client = await pool.connect()
      expect(announced.at(-1) === client).toBe(true)
      await client.query({ text: 'SELECT set_config($1, $2, false)', values: ['DateStyle', 'ISO'] })
      client.release()
      return (await pool.query('SELECT pg_backend_pid() AS id')).rows[0].id
    })
  expect(await session()).toBe(await session())
  expect(() => pgPool(flights.pool as never)).toThrow('the result of postgres(')
})

test('P10: Prisma 8 commits and rolls back with concurrent transactions, also after it has found a dead connection', {
  tags: ['slow'],
}, async () => {
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: process.env.CONCORDAT_NPM_CA_CERTS }
  const { resolve } = createRequire(join(installedPackages('prisma-8', PRISMA_8, env), 'package.json'))
  const load = (path: string): Promise<Untyped> => import(pathToFileURL(resolve(`@prisma/orm-postgres/${path}`)).href)
  const { defineContract, postgres18, postgresDriver } = await load('contract-builder')
  const contract = defineContract(
    { requiredCapabilities: [...postgres18, ...postgresDriver] },
    ({ field, model, type }: Untyped) => ({
      models: { Seat: model('Seat', { fields: { id: field.column(type.Int()).id() } }).sql({ table: 'seats' }) },
    }),
  )
  const { pool, flights, concordat } = await start(4)
  await pool.query('CREATE TABLE seats (id int PRIMARY KEY)')
  const db = (await load('runtime')).default({ contract, pg: pgPool(flights) })
  onTestFinished(() => db.close())
  expect(() => protectPrisma(db)).toThrow('Prisma 8')
  const seats = (handle: Untyped): Untyped => handle.orm.public.Seat

  // Prisma has not seen this connection, so it tests it first.
  const dying = await pool.connect()
  dying.on('error', () => {})
  const { query } = dying
  dying.release()
  dying.query = (() => {
    dying.query = query
    return dying.query('SELECT pg_terminate_backend(pg_backend_pid())')
  }) as never
  await seats(db).create({ id: 0 })
  expect(dying.query).toBe(query)

  const book = (id: number) =>
    concordat.transaction(async () => {
      await seats(db).create({ id })
      const undone = db.transaction((trx: Untyped) =>
        seats(trx)
          .create({ id: id + 10 })
          .then(() => Promise.reject(BREAK)),
      )
      await expect(undone).rejects.toBe(BREAK)
      await db.transaction((trx: Untyped) => seats(trx).create({ id: id + 20 }))
      expect(await seats(db).first({ id })).toEqual({ id })
      if (id % 2 === 1) throw BREAK
    })
  const ends = await Promise.all([1, 2, 3, 4].map((id) => book(id).catch((error: unknown) => error)))
  expect(ends).toEqual([BREAK, undefined, BREAK, undefined])
  expect((await pool.query('SELECT id FROM seats ORDER BY id')).rows.map(({ id }) => id)).toEqual([0, 2, 4, 22, 24])
})
