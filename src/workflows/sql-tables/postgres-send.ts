import { OWN_TYPES, postgresValue } from '../../databases/postgres/index.ts'
import {
  type Frequent,
  filled,
  numbered,
  type Send,
  type SqlResult,
  textOf,
  type Value,
} from '../../databases/sql/index.ts'

interface PgClient {
  query(query: object): Promise<{ readonly rows: unknown[][]; readonly rowCount: number | null }>
}

interface JsResult extends ReadonlyArray<readonly unknown[]> {
  readonly count: number
  readonly columns?: readonly { readonly type: number }[] | null
}

interface JsClient {
  unsafe(text: string, values: readonly Value[], options: object): Record<'raw' | 'values', () => Promise<JsResult>>
}

/** An ORM's raw SQL, with `$1` for the first value. */
export interface RawSql {
  /** @returns rows as objects */
  query(text: string, values: readonly Value[]): Promise<readonly object[]>
  /** @returns the number of changed rows */
  execute(text: string, values: readonly Value[]): Promise<number>
}

export interface PostgresQuirks {
  /** Whether `client_encoding` may differ from UTF-8, which the drivers always use. Evaluated for each statement. */
  readonly mayRecode: () => boolean
  /** Whether a postgres.js pool has `transform.row`, which may damage rows of bytes. */
  readonly transformsRows: boolean
}

const NOT_ASCII = /[^\0-\x7f]/
const RETURNS_ROWS = /^\s*SELECT\b|\bRETURNING\b/i
/** PostgreSQL allows a WITH that changes rows only at the top level. */
const HAS_WRITING_WITH = /^\s*WITH\b[\s\S]*\b(?:INSERT INTO|UPDATE \S+ SET|DELETE FROM)\b/i

/** Sends through a `pg` client or pool, or a postgres.js function. */
export function postgresSend(client: unknown, { mayRecode, transformsRows }: PostgresQuirks): Send {
  const isJs = typeof client === 'function'
  const direct = isJs ? jsSend(client as unknown as JsClient, transformsRows) : pgSend(client as PgClient)
  const inAscii = asciiSend(direct)
  if (isJs && transformsRows) return inAscii
  return (text, ...values) => (mayRecode() ? inAscii : direct)(text, ...values)
}

/** Sends through an ORM that hides its connection. */
export function rawSqlSend(orm: RawSql): Send {
  return asciiSend(async (text, ...values) => {
    if (!returnsRows(text)) return { rows: [], count: await orm.execute(numbered(text), values) }
    const rows = (await orm.query(numbered(text), values)).map((row) => Object.values(row))
    return { rows, count: rows.length }
  })
}

/** Uses no prepared statements: `pg` has no setting that indicates whether an intermediate pooler supports them. */
function pgSend(client: PgClient): Send {
  return async (text, ...values) => {
    const { rows, rowCount } = await client.query({ text: numbered(text), values, rowMode: 'array', types: OWN_TYPES })
    return { rows, count: rowCount ?? 0 }
  }
}

/** Reads raw bytes, which bypass the pool's parsers and its `transform.value`. */
function jsSend(client: JsClient, transformsRows: boolean): Send {
  return async (text, ...values) => {
    const query = client.unsafe(numbered(text), values, { prepare: typeof text !== 'string' })
    const result = await (transformsRows ? query.values() : query.raw())
    const columns = result.columns ?? []
    const rows = Array.from(result, (row) => columns.map(({ type }, index) => postgresValue(type, row[index])))
    return { rows, count: result.count }
  }
}

/**
 * Sends and receives only ASCII, which is the same in every encoding: other strings travel in hexadecimal. A row
 * arrives as one string, so parsers and the names of columns do not matter either.
 */
function asciiSend(send: Send): Send {
  return async (text, ...values): Promise<SqlResult> => {
    const isEncoded = values.map((value) => typeof value === 'string' && NOT_ASCII.test(value))
    const sql = filled(textOf(text), (index) => (isEncoded[index] ? "convert_from(decode(?, 'hex'), 'UTF8')" : '?'))
    const encoded = values.map((value, index) =>
      isEncoded[index] ? Buffer.from(String(value)).toString('hex') : value,
    )
    if (!returnsRows(sql) || HAS_WRITING_WITH.test(sql)) return send(sql, ...encoded)
    const list = '(SELECT json_agg(value) FROM json_each(to_json(found)))::text'
    const { rows, count } = await send(
      `WITH found AS (${sql}) SELECT encode(convert_to(${list}, 'UTF8'), 'hex') AS hex FROM found`,
      ...encoded,
    )
    return { rows: rows.map(([hex]) => JSON.parse(Buffer.from(String(hex), 'hex').toString()) as unknown[]), count }
  }
}

function returnsRows(text: string | Frequent): boolean {
  const sql = textOf(text)
  return RETURNS_ROWS.test(sql) || (/^\s*WITH\b/i.test(sql) && !HAS_WRITING_WITH.test(sql))
}
