import pg from 'pg'
import Cursor from 'pg-cursor'
import QueryStream from 'pg-query-stream'
import type { Style } from '../program.ts'
import { type Client, CURSOR_SQL, type Driver, fromCallback, insertSql, type Row, type Untyped } from './client.ts'
import { addHelpers, insertByHelper, whileWrapped } from './patches.ts'

const INSERT = 'insert into bookings values ($1, $2)'

class Subclass extends pg.Client {
  /** Its `this` is always the raw client, and it passes none of that client's own methods. */
  readonly arrowHelper = ({ id, who }: Row): unknown => super.query(INSERT, [id, who])
}

export const PG: Driver = {
  createPool(url, size) {
    // The statements of a subclass take another path, so only the larger pools have one.
    const pool = new pg.Pool({ connectionString: url, max: size, ...(size > 3 && { Client: Subclass }) })
    pool.on('error', () => {})
    pool.on('connect', (client) => addHelpers(client, insertPlainly).on('error', () => {}))
    return addHelpers(pool, insertPlainly)
  },
  endPool: (pool) => pool.end(),
  connect: (pool) => pool.connect(),
  ofPool: (pool): Client => ({
    handle: pool,
    insert: (row, style) => insert(pool, row, style === 'events' ? 'query' : style),
    sql: (text) => pool.query(text),
    withValue: (text, value) => pool.query(text, [value]),
    parse: (parser) => pool.query({ text: 'select 1', types: { getTypeParser: () => parser } }),
  }),
  ofConnection: (client): Client => ({
    handle: client,
    insert: (row, style) => insert(client, row, style),
    sql: (text) => client.query(text),
    withValue: (text, value) => client.query(text, [value]),
    opaque(text) {
      const submit = (connection: Untyped): void => void connection.query(text)
      return submitted(client, Object.assign(new pg.Query({} as never), { submit }))
    },
    closeCursor: (closed) =>
      unlessLost(client, async () => {
        const cursor: Cursor = client.query(new Cursor(CURSOR_SQL))
        await cursor.read(1)
        await fromCallback((done) => cursor.close(() => done(null, closed())))
      }),
    cursor: (each, hasCallback) =>
      unlessLost(client, async () => {
        if (hasCallback) return readCursor(client.query(new Cursor(CURSOR_SQL)), each)
        for await (const _ of client.query(new QueryStream(CURSOR_SQL))) await each()
      }),
  }),
}

function insertPlainly(target: Untyped, { id, who }: Row): Promise<unknown> {
  return target.query(INSERT, [id, who])
}

function insert(target: Untyped, row: Row, style: Style): PromiseLike<unknown> {
  const values = [row.id, row.who]
  const text = insertSql(row)
  switch (style) {
    case 'text':
      return target.query(text)
    case 'callback':
      return fromCallback((done) => target.query(INSERT, values, done))
    case 'prepared':
      return target.query({ name: 'insert', text: INSERT, values })
    case 'events':
      return submitted(target, new pg.Query(INSERT, values))
    case 'wrapped':
    case 'wrapped-execute':
    case 'redefined':
      return whileWrapped(target, 'query', style, text, () => target.query(text))
    default:
      return insertByHelper(target, row, style, insertPlainly)
  }
}

function submitted(client: Untyped, query: pg.Query): Promise<unknown> {
  return new Promise((resolve, reject) => client.query(query).on('error', reject).on('end', resolve))
}

/** If its connection is lost, pg-cursor may wait forever for the server to close it, with or without Concordat. */
function unlessLost(client: Untyped, read: () => Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    client.on('error', reject)
    read()
      .finally(() => client.off('error', reject))
      .then(resolve, reject)
  })
}

/** Calls `each` from the cursor's callback. It reads to the end even if that fails, which closes the cursor. */
async function readCursor(cursor: Cursor, each: () => Promise<void>): Promise<void> {
  const readRest = (): Promise<unknown> => cursor.read(10)
  await fromCallback((done) => cursor.read(1, (error) => (error ? done(error) : done(null, each().finally(readRest)))))
}
