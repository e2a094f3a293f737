// The set-ups of examples/orm, over any build of Concordat. Each library is loaded when a cell first needs it.
import type { OrmName, Stack } from '../matrix.ts'
import type { Client, Untyped } from './client.ts'
import { sequelize } from './sequelize.ts'

/** @param pool the wrapped pool, or the instance of Sequelize */
type OpenOrm = (pool: Untyped, stack: Stack) => Promise<Client>

const load = (name: string): Promise<Untyped> => import(name)

const drizzle: OpenOrm = async (pool, { server, driver }) => {
  const isPostgres = server === 'postgres'
  const { sql } = await load('drizzle-orm')
  const core = await load(isPostgres ? 'drizzle-orm/pg-core' : 'drizzle-orm/mysql-core')
  const adapter = await load(`drizzle-orm/${driver === 'pg' ? 'node-postgres' : isPostgres ? 'postgres-js' : 'mysql2'}`)
  const table = (core.pgTable ?? core.mysqlTable)('bookings', { id: (core.integer ?? core.int)(), who: core.text() })
  const clientOf = (db: Untyped): Client => ({
    handle: db,
    insert: (row) => db.insert(table).values(row),
    sql: (text) => db.execute(sql.raw(text)),
    transaction: (work) => db.transaction((trx: Untyped) => work(clientOf(trx))),
  })
  return clientOf(adapter.drizzle(pool))
}

const kysely: OpenOrm = async (pool, { server }) => {
  const { Kysely, MysqlDialect, PostgresDialect, sql } = await load('kysely')
  const clientOf = (db: Untyped): Client => ({
    handle: db,
    insert: (row) => db.insertInto('bookings').values(row).execute(),
    sql: (text) => sql.raw(text).execute(db),
    transaction: db.isTransaction
      ? undefined
      : (work) => db.transaction().execute((trx: Untyped) => work(clientOf(trx))),
  })
  return clientOf(new Kysely({ dialect: new (server === 'postgres' ? PostgresDialect : MysqlDialect)({ pool }) }))
}

const knex: OpenOrm = async (pool, { server }) => {
  const clientOf = (db: Untyped): Client => ({
    handle: db,
    insert: (row) => db('bookings').insert(row),
    sql: (text) => db.raw(text),
    transaction: (work) => db.transaction((trx: Untyped) => work(clientOf(trx))),
  })
  return clientOf(
    (await load('knex')).default({ client: server === 'postgres' ? 'pg' : 'mysql2', connectionPool: pool }),
  )
}

export const ORMS: Readonly<Partial<Record<OrmName, OpenOrm>>> = {
  drizzle,
  kysely,
  knex,
  sequelize,
}
