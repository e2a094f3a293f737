// @module-tag slow
// A reader that finds its row leaves the loop over a stream, and its callback returns before the stream has closed.
import { pipeline } from 'node:stream/promises'
import knex from 'knex'
import { Kysely, MysqlDialect, PostgresDialect, sql } from 'kysely'
import Cursor from 'pg-cursor'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { runNested } from '../../src/client/index.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(() => world?.close())

const PG_ROWS = 'SELECT generate_series(1, 20000)'
const MYSQL_ROWS = 'SELECT seq FROM seq_1_to_20000'

interface Source {
  write(text: string): PromiseLike<unknown>
  rows(): AsyncIterable<unknown>
}

function overKnex(client: string, connectionPool: unknown, rows: string): Source {
  const db = knex({ client, connectionPool: connectionPool as never })
  return { write: (text) => db.raw(text), rows: () => db.raw(rows).stream() }
}

function overKysely(dialect: MysqlDialect | PostgresDialect, rows: string): Source {
  const db = new Kysely({ dialect })
  const query = db.selectFrom(sql.raw(`(${rows})`).as('numbers')).selectAll()
  return { write: (text) => sql.raw(text).execute(db), rows: () => query.stream(10) }
}

const SOURCES: Record<string, () => Source> = {
  'Knex over pg': () => overKnex('pg', world.pg().database.pool, PG_ROWS),
  'Knex over mysql2': () => overKnex('mysql2', world.callbacks().database.pool, MYSQL_ROWS),
  'Kysely over pg': () => overKysely(new PostgresDialect({ pool: world.pg().database.pool, cursor: Cursor }), PG_ROWS),
  'Kysely over mysql2': () => overKysely(new MysqlDialect({ pool: world.callbacks().database.pool }), MYSQL_ROWS),
}

async function first(rows: AsyncIterable<unknown>): Promise<unknown> {
  for await (const row of rows) return row
  throw new Error('the stream is empty')
}

for (const [name, open] of Object.entries(SOURCES)) {
  describe(name, { tags: name.endsWith('mysql2') ? ['mariadb'] : [] }, () => {
    const run = (note: string, end: (source: Source) => Promise<unknown>): Promise<unknown> => {
      const source = open()
      return world.concordat.transaction(async () => {
        await source.write(`INSERT INTO notes VALUES ('${note}')`)
        return end(source)
      })
    }

    test.for<[string, (source: Source) => Promise<unknown>]>([
      ['a loop', ({ rows }) => first(rows())],
      ['a pipeline', ({ rows }) => pipeline(rows(), first).catch((error) => expect(error.name).toBe('AbortError'))],
      ['a nested transaction', ({ rows }) => runNested(() => first(rows()))],
    ])('a transaction commits after %s has left a stream', async ([where, end]) => {
      const note = `${name} in ${where}`
      await run(note, end)
      expect(await world.notes(note)).toEqual([note])
    })

    if (name.endsWith('mysql2'))
      test('P10: a transaction aborts if its callback returns while the stream has a reader', async () => {
        const reading = run(`${name} unfinished`, ({ rows }) => rows()[Symbol.asyncIterator]().next())
        await expect(reading).rejects.toMatchObject({ reason: 'notAwaited' })
        expect(await world.notes(`${name} unfinished`)).toEqual([])
      })
  })
}
