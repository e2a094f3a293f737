import { randomUUID } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import postgres from 'postgres'
import type { Style, UnsentForm } from '../program.ts'
import { type Client, CURSOR_SQL, type Driver, insertSql, type Row, type Untyped } from './client.ts'
import { addHelpers, insertByHelper, whileWrapped } from './patches.ts'

export const POSTGRES_JS: Driver = {
  createPool: (url, size) => addHelpers(postgres(url, { max: size, backoff: () => 0, onnotice() {} }), insertPlainly),
  endPool: (sql) => sql.end({ timeout: 0 }),
  connect: (sql) => sql.reserve(),
  ofPool: (sql) => clientOf(sql, 'begin'),
  ofConnection: (sql) => clientOf(sql, undefined),
}

function clientOf(sql: Untyped, nest: 'begin' | 'savepoint' | undefined): Client {
  return {
    handle: sql,
    // The driver has no event for new connections, so only the pool has a closure.
    insert: (row, style) => insert(sql, row, style === 'closure' && nest !== 'begin' ? 'query' : style),
    sql: (text) => sql.unsafe(text),
    withValue: (text, value) => sql.unsafe(text, [value]),
    parse: (parser) => sql`select 1`.parsers(() => parser),
    opaque: (text) => fromFile(sql, text),
    lazy: (row, form) => lazyInsert(sql, row, form),
    async cursor(each, hasCallback) {
      if (hasCallback) return sql.unsafe(CURSOR_SQL).cursor(each)
      for await (const _ of sql.unsafe(CURSOR_SQL).cursor()) await each()
    },
    transaction: nest && ((work) => sql[nest]((inner: Untyped) => work(clientOf(inner, 'savepoint')))),
  }
}

function fromFile(sql: Untyped, text: string): PromiseLike<unknown> {
  // A worker runs in a temporary directory.
  const path = resolve(`${randomUUID()}.sql`)
  writeFileSync(path, text)
  return sql.file(path)
}

function lazyInsert(sql: Untyped, row: Row, form: UnsentForm): PromiseLike<unknown> {
  switch (form) {
    case 'template':
      return insertPlainly(sql, row)
    case 'file':
      return fromFile(sql, insertSql(row))
    case 'with':
      return sql`with unused as (select 1) insert into bookings values (${row.id}, ${row.who})`
    case 'fragment':
      return sql`${sql`with unused as (select 1)`} insert into bookings values (${row.id}, ${row.who})`
  }
}

function insertPlainly(sql: Untyped, { id, who }: Row): Untyped {
  return sql`insert into bookings values (${id}, ${who})`
}

function insert(sql: Untyped, row: Row, style: Style): PromiseLike<unknown> {
  const text = insertSql(row)
  switch (style) {
    case 'text':
      return sql.unsafe(text)
    case 'callback':
      return insertPlainly(sql, row).forEach(() => {})
    case 'prepared':
      return sql`insert into ${sql('bookings')} ${sql(row)} ${sql`returning id`}`
    case 'events':
      return insertPlainly(sql, row).execute()
    case 'wrapped':
    case 'wrapped-execute':
    case 'redefined':
      return whileWrapped(sql, 'unsafe', style, text, () => sql.unsafe(text))
    default:
      return insertByHelper(sql, row, style, insertPlainly)
  }
}
