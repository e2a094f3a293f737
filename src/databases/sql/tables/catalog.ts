import type { SqlKind } from './dialect.ts'
import type { Send } from './statement.ts'

/** Sends a statement without parameters. @returns the column `value` of its first row, which must be the only column */
export type Ask = (sql: string) => Promise<unknown>

export function askThrough(send: Send): Ask {
  return async (sql) => (await send(sql)).rows[0]?.[0]
}

/** The settings of a session that matter to Concordat's tables. */
export interface SessionFacts {
  /** Where names without a schema are looked up: the search path, or the default database. */
  readonly schemas: readonly string[]
  /** PostgreSQL: whether the search path is still the one with which the session began. */
  readonly hasInitialPath?: boolean
  /** PostgreSQL's `client_encoding`. */
  readonly encoding?: string
  /** PostgreSQL: the default isolation level. */
  readonly isolation?: string
  /** MySQL: whether the binary log has the format STATEMENT, with which InnoDB refuses writes at READ COMMITTED. */
  readonly logsStatements?: boolean | number
  /** Differs between servers, and may change at a restart or a failover. */
  readonly server: string
  /** PostgreSQL's current database. A MySQL transaction can write to any database of its server. */
  readonly database?: string
}

const FACTS: Readonly<Record<SqlKind, string>> = {
  postgres: postgresJson(`json_build_object('schemas', current_schemas(false),
    'hasInitialPath', (SELECT setting = reset_val FROM pg_settings WHERE name = 'search_path'),
    'encoding', current_setting('client_encoding'), 'isolation', current_setting('default_transaction_isolation'),
    'server', extract(epoch FROM pg_postmaster_start_time())::text, 'database', current_database())`),
  // MySQL refuses binary strings in JSON, and a session's character set may be `binary`.
  mysql: `SELECT HEX(CONVERT(JSON_OBJECT(_utf8mb4'schemas', JSON_ARRAY(CONVERT(DATABASE() USING utf8mb4)),
    _utf8mb4'logsStatements', @@log_bin = 1 AND @@SESSION.binlog_format = 'STATEMENT',
    _utf8mb4'server', CONVERT(HEX(CONCAT_WS(' ', @@hostname, @@port, @@datadir)) USING utf8mb4)
  ) USING utf8mb4)) AS value LIMIT 1`,
}

/** Reads no table, so a transaction that is open in MySQL takes no snapshot for it. */
export async function readFacts(kind: SqlKind, ask: Ask): Promise<SessionFacts> {
  const facts = fromHex(await ask(FACTS[kind])) as SessionFacts
  return { ...facts, schemas: facts.schemas.filter((schema) => schema !== null) }
}

/**
 * The schema of each PostgreSQL table whose name begins with `prefix`: the first of `schemas` that has it.
 *
 * @param prefix letters, digits and _
 */
export async function findTables(
  ask: Ask,
  prefix: string,
  schemas: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const path = `convert_from(decode('${Buffer.from(JSON.stringify(schemas)).toString('hex')}', 'hex'), 'UTF8')::json`
  const found = `(SELECT coalesce(json_agg(json_build_array(relname, nspname) ORDER BY place DESC), '[]')
    FROM json_array_elements_text(${path}) WITH ORDINALITY AS path (name, place)
    JOIN pg_catalog.pg_namespace n ON nspname = path.name JOIN pg_catalog.pg_class ON relnamespace = n.oid
    WHERE left(relname, ${prefix.length}) = '${prefix}')`
  return new Map(fromHex(await ask(postgresJson(found))) as [string, string][])
}

/** Hex-encoded, so that no client encoding or type parser changes it. */
function postgresJson(json: string): string {
  return `SELECT encode(convert_to(${json}::text, 'UTF8'), 'hex') AS value`
}

function fromHex(value: unknown): unknown {
  return JSON.parse(Buffer.from(String(value), 'hex').toString())
}
