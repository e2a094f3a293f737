// @module-tag slow
import { setImmediate } from 'node:timers/promises'
import mysql2 from 'mysql2'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import type { Untyped } from '../../lab/programs/stacks/client.ts'
import { Concordat, currentTransaction } from '../../src/client/index.ts'
import { connect, type Driver, eachOf, Servers } from '../interruptions/drivers.support.ts'

const servers = new Servers()
afterAll(() => servers.close())

type Parse = (text: string) => unknown
interface Form {
  readonly pool?: (parse: Parse) => object
  readonly read: (database: Untyped, sql: string, parse: Parse) => PromiseLike<unknown>
}

const FLOAT4 = 700
const types = (parse: Parse) => ({ types: { getTypeParser: (oid: number) => (oid === FLOAT4 ? parse : String) } })
const typeCast = (parse: Parse) => ({ typeCast: (field: Untyped) => parse(field.string()) })
const enlisted = (database: Untyped): Untyped => currentTransaction()!.enlist(database)
const plain: Form['read'] = (database, sql) => database.query(sql)

const PG: Record<string, Form> = {
  'a pool': { pool: types, read: plain },
  'an enlisted client': { pool: types, read: async (db, sql) => (await enlisted(db)).query(`${sql} LIMIT $1`, [1]) },
}
const FORMS: Partial<Record<Driver, Record<string, Form>>> = {
  pg: { ...PG, 'a query': { read: (db, text, parse) => db.query({ text, ...types(parse) }) } },
  'pg.native': PG,
  'postgres.js': {
    'a query': { read: (db, sql, parse) => db.sql.unsafe(sql).parsers({ [FLOAT4]: parse }) },
    'a column': { read: (db, sql, parse) => db.sql.unsafe(sql).parsers(() => parse) },
  },
  MariaDB: {
    'a pool': { pool: typeCast, read: plain },
    'a query': { read: (db, sql, parse) => db.query({ sql, ...typeCast(parse) }) },
    'a prepared statement': { pool: typeCast, read: (db, sql) => db.pool.execute(sql) },
    'a stream': { pool: typeCast, read: (db, sql) => db.pool.pool.query(sql).stream().toArray() },
    'a query object': {
      pool: typeCast,
      async read(db, sql) {
        const { connection } = await enlisted(db)
        await new Promise((done) => connection.query((mysql2 as Untyped).createQuery(sql, [], done, connection.config)))
      },
    },
  },
}

eachOf(Object.keys(FORMS) as Driver[])('with %s', (driver) => {
  async function setUp(form: Form) {
    const shop = await servers.shop(driver)
    const writes = new Map<number, Promise<unknown>>()
    const parse: Parse = (id) => {
      const write = setImmediate().then(() => database.query(`INSERT INTO seats (id) VALUES (${id})`))
      return writes.set(Number(id), write)
    }
    const database = connect(driver, shop.url, { max: 3, own: form.pool?.(parse) ?? {} })
    const concordat = new Concordat({ decideIn: database.resource as Untyped, create: true })
    onTestFinished(() => concordat.close())
    const book = async (id: number) => {
      await form.read(database.resource, driver === 'MariaDB' ? `SELECT '${id}'` : `SELECT ${id}::float4`, parse)
      await writes.get(id)
    }
    const abort = (id: number) =>
      expect(concordat.transaction(() => book(id).then(() => Promise.reject('sold out')))).rejects.toBe('sold out')
    const mistype = () => concordat.transaction(() => database.query(undefined as never))
    return { shop, book, mistype, abort, commit: (id: number) => concordat.transaction(() => book(id)) }
  }
  const forms = FORMS[driver]!

  test.for(Object.keys(forms))("P10: the parser of %s works in its query's transaction", async (name) => {
    const { shop, abort, commit } = await setUp(forms[name]!)
    await Promise.all([abort(1), commit(2)])
    await Promise.all([commit(3), abort(4)])
    expect(await shop.ids()).toEqual([2, 3])
  })

  test("the connection's next user is outside of that transaction", async () => {
    const { shop, abort, book, mistype } = await setUp(Object.values(forms)[0]!)
    await abort(1)
    if (driver === 'pg') await expect(mistype()).rejects.toThrow()
    await Promise.all([2, 3, 4].map(book))
    expect(await shop.ids()).toEqual([2, 3, 4])
  })
})
