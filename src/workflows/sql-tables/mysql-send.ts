import {
  ownValue as mysqlValue,
  NO_LIMIT,
  overridesFor,
  type SessionOverrides,
  SHOW_SETTINGS,
} from '../../databases/mysql/own-statements.ts'
import {
  ambientTransaction,
  ConnectionWatch,
  filled,
  LENDABLE,
  type Lendable,
  type Send,
  type SqlResult,
  textOf,
  type Value,
} from '../../databases/sql/index.ts'

interface Changes {
  readonly affectedRows: number
  readonly info?: string
}

type Answer = readonly [result: unknown[][] | Changes, fields?: readonly { readonly encoding?: string }[]]

/** The part of mysql2's promise connection that is used here. */
export interface MysqlConnection {
  query(options: object): Promise<Answer>
  readonly [LENDABLE]?: Lendable | undefined
}

interface MysqlPool extends MysqlConnection {
  getConnection(): Promise<MysqlConnection & { release(): void; destroy(): void }>
}

/** Characters that no SQL mode, character set or `queryFormat` treats specially. */
const PLAIN = /^[\w .,#@%/+=-]+$/
const IS_SELECT = /^\s*SELECT\b/i
const SELECT_END = /(\bLIMIT\s+\d+(?:\s+OFFSET\s+\d+)?)?\s*((?:FOR\s+UPDATE|LOCK\s+IN\s+SHARE\s+MODE)[\w ]*)?\s*$/i
const EMPTY_STRING = /(?<=[\s,(=])''(?=[\s,)]|$)/g
/** A server replaces a character that the session's character set lacks with a question mark. */
const MAY_BE_RECODED = /[^\t-~]|\?/

/** Sends through a mysql2 connection, with promises or with callbacks. */
export function mysqlSend(client: unknown): Send {
  const connection = withPromises<MysqlConnection>(client)
  return (text, ...values) => sendOver(connection, sqlOf(textOf(text), values))
}

/** Sends through a mysql2 pool. */
export function mysqlPoolSend(client: unknown): Send {
  const pool = withPromises<MysqlPool>(client)
  let overrides: SessionOverrides | undefined
  return async (text, ...values) => {
    const sql = sqlOf(textOf(text), values)
    // A branch's session has the overrides already.
    const isInBranch = ambientTransaction() !== undefined
    if (!isInBranch) overrides ??= overridesFor(resultOf(SHOW_SETTINGS, await ask(pool, SHOW_SETTINGS)).rows)
    if (!isInBranch && overrides?.apply.length) return sendWith(pool, overrides, sql)
    const answer = await ask(pool, sql)
    return mayBeRecoded(sql, answer)
      ? sendWith(pool, { apply: [], restore: [] }, sql, askInUtf8)
      : resultOf(sql, answer)
  }
}

async function sendWith(
  pool: MysqlPool,
  overrides: SessionOverrides,
  sql: string,
  send = sendOver,
): Promise<SqlResult> {
  const connection = await pool.getConnection()
  try {
    for (const statement of overrides.apply) await ask(connection, statement)
    return await send(connection, sql)
  } finally {
    await Promise.all(overrides.restore.map((statement) => ask(connection, statement))).then(
      () => connection.release(),
      () => connection.destroy(),
    )
  }
}

async function sendOver(connection: MysqlConnection, sql: string): Promise<SqlResult> {
  const answer = await ask(connection, sql)
  return mayBeRecoded(sql, answer) ? askInUtf8(connection, sql) : resultOf(sql, answer)
}

/** Repeats a SELECT with results in utf8mb4, and leaves the session as it was. */
async function askInUtf8(connection: MysqlConnection, sql: string): Promise<SqlResult> {
  const lent = connection[LENDABLE]
  if (lent !== undefined) {
    // Queued as a single SELECT, because a branch discards a session in which SET was used.
    const send = (): Promise<SqlResult> =>
      ConnectionWatch.of(lent.client as object)!.pass(() => askInUtf8(withPromises(lent.client), sql))
    return lent.queue.run({ text: sql, send, commandsOf: () => ['SELECT'] })
  }
  // All three are queued together, so that no statement of the application comes between them.
  const [, answer] = await Promise.all([
    ask(connection, 'SET @concordat_results = @@character_set_results, character_set_results = utf8mb4'),
    ask(connection, sql),
    ask(connection, 'SET character_set_results = @concordat_results'),
  ])
  return resultOf(sql, answer)
}

function mayBeRecoded(sql: string, [result, fields]: Answer): boolean {
  if (!Array.isArray(result) || !IS_SELECT.test(sql)) return false
  if (fields?.every(({ encoding }) => encoding === 'utf8' || encoding === 'binary')) return false
  return result.some((row) => row.some((value) => typeof value === 'string' && MAY_BE_RECODED.test(value)))
}

/** Each option is explicit, because the pool may have another default. */
export function ask(connection: MysqlConnection, sql: string): Promise<Answer> {
  return connection.query({ sql, values: [], rowsAsArray: true, nestTables: false, typeCast: mysqlValue })
}

function resultOf(sql: string, [result]: Answer): SqlResult {
  if (Array.isArray(result)) return { rows: result, count: result.length }
  // Without the flag FOUND_ROWS, `affectedRows` omits rows that an UPDATE left as they were. `info` begins with the
  // matched ones.
  const matched = /^\s*UPDATE\b/i.test(sql) ? /\d+/.exec(result.info ?? '')?.[0] : undefined
  return { rows: [], count: matched === undefined ? result.affectedRows : Number(matched) }
}

/**
 * The driver's own escaping is wrong with NO_BACKSLASH_ESCAPES, and its strings pass through the connection's character
 * set.
 */
function sqlOf(text: string, values: readonly Value[]): string {
  const complete = IS_SELECT.test(text) ? text.replace(SELECT_END, withLimit) : text
  // MariaDB's mode EMPTY_STRING_IS_NULL does not apply to a hexadecimal literal.
  return filled(complete.replace(EMPTY_STRING, literalOf('')), (index) => literalOf(values[index] ?? null))
}

function withLimit(_end: string, limit = NO_LIMIT, lock = ''): string {
  return ` ${limit} ${lock}`
}

function literalOf(value: Value): string {
  if (typeof value !== 'string') return value === null ? 'NULL' : String(value)
  return PLAIN.test(value) ? `'${value}'` : `_utf8mb4 X'${Buffer.from(value).toString('hex')}'`
}

function withPromises<T>(client: unknown): T {
  const { promise } = client as { readonly promise?: () => T }
  return typeof promise === 'function' ? promise.call(client) : (client as T)
}
