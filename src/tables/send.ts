export type Value = string | number | null

/** The result of one statement: rows as lists, because drivers may rename columns, and the number of rows found or changed. */
export interface SqlResult {
  readonly rows: readonly (readonly unknown[])[]
  readonly count: number
}

/** A statement that is sent often with the same text. postgres.js prepares it, unless its pool has `prepare: false`. */
export interface Frequent {
  readonly text: string
  readonly numbered: string
}

export function frequent(text: string): Frequent {
  return { text, numbered: numbered(text) }
}

/** Sends a statement with `?` for each value. */
export type Send = (text: string | Frequent, ...values: readonly Value[]) => Promise<SqlResult>

interface PgClient {
  query(query: object): Promise<{ readonly rows: unknown[][]; readonly rowCount: number | null }>
}
interface JsClient {
  unsafe(
    text: string,
    values: readonly Value[],
    options: object,
  ): { values(): Promise<unknown[][] & { readonly count: number }> }
}
interface MysqlClient {
  query(query: object): Promise<readonly [unknown[][] | { readonly affectedRows: number }, unknown]>
}

/** Sends through a branch's client or a pool, whichever driver it is of. */
export function sendIn(kind: 'postgres' | 'mysql', client: unknown): Send {
  if (kind === 'mysql') return mysqlSend(client as MysqlClient | { promise(): MysqlClient })
  return typeof client === 'function' ? jsSend(client as unknown as JsClient) : pgSend(client as PgClient)
}

/** Prepares nothing: `pg` has no setting that tells whether a pooler on the way allows it. */
function pgSend(client: PgClient): Send {
  return async (text, ...values) => {
    const { rows, rowCount } = await client.query({ text: numbered(text), values, rowMode: 'array' })
    return { rows, count: rowCount ?? 0 }
  }
}

function jsSend(client: JsClient): Send {
  return async (text, ...values) => {
    const rows = await client.unsafe(numbered(text), values, { prepare: typeof text !== 'string' }).values()
    return { rows, count: rows.count }
  }
}

function mysqlSend(client: MysqlClient | { promise(): MysqlClient }): Send {
  const connection = 'promise' in client ? client.promise() : client
  return async (text, ...values) => {
    const sql = typeof text === 'string' ? text : text.text
    const [result] = await connection.query({ sql, values, rowsAsArray: true })
    if (Array.isArray(result)) return { rows: result, count: result.length }
    return { rows: [], count: (result as { readonly affectedRows: number }).affectedRows }
  }
}

/** PostgreSQL numbers its values. None of our texts has a `?` that is not one. */
function numbered(text: string | Frequent): string {
  if (typeof text !== 'string') return text.numbered
  let number = 0
  return text.replaceAll('?', () => `$${++number}`)
}
