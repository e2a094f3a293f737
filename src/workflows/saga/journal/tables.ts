import { columnsOf, insertNew, nowOf, quoted, type SqlKind, sessionOf } from '../../../databases/sql/index.ts'

/**
 * The schema version. A release rejects any other version. Later releases add only tables, never columns, so that
 * releases can work side by side on the same sagas, and no ALTER TABLE queues behind a long transaction and blocks all
 * other statements.
 */
export const TABLES_VERSION = 1
export const DEFAULT_SAGA_TABLE = 'concordat_saga'

/** The quoted table names, and the SQL fragments that differ between dialects. */
export interface SagaTables {
  readonly saga: string
  readonly step: string
  readonly runner: string
  /** Awaited and received events, and notes. */
  readonly event: string
  /** The audit trail of operators' interventions. */
  readonly override: string
  readonly meta: string
  /** Idempotent statements that create the tables. */
  readonly schema: readonly string[]
  /** The database's clock in ms since 1970, because the clocks of runners differ. */
  readonly now: string
  /** Locks the rows of a SELECT against changes until the commit. MariaDB would release a share lock at XA PREPARE. */
  readonly lock: string
  /** Adds rows unless they exist, and counts only new ones. @param source VALUES, or a SELECT */
  insertNew(into: string, source: string): string
  /** The clause that turns an INSERT into an upsert of `columns`. */
  readonly replacing: (key: string, columns: readonly string[]) => string
  /** Adds or renews a runner's two rows. */
  readonly beat: string
}

/** The states of a saga that a runner works on, for SQL. */
export const OPEN = "'running', 'turning'"

/** The name of the event row that stores when a waiting saga must wake even if no event arrives. */
export const WAKE = '#wake'

/**
 * The id suffix of a runner's second row, which holds its last session number instead of a time. `TABLES_VERSION`
 * explains why this is not a column.
 */
export const SESSION = '#session'

/** @param table the name of the main table, optionally schema-qualified; it is the prefix of the other tables' names */
export function sagaTables(kind: SqlKind, table: string): SagaTables {
  const named = (suffix: string): string => quoted(kind, `${table}${suffix}`)
  const [saga, step, runner, meta] = ['', '_step', '_runner', '_meta'].map(named) as [string, string, string, string]
  const [event, override] = ['_event', '_override'].map(named) as [string, string]
  const indexNamed = (suffix: string): string => `"${table.split('.').at(-1)}${suffix}"`
  const { short, id, long, end } = columnsOf(kind)
  const now = nowOf(kind)
  const replacing = (key: string, columns: readonly string[]): string =>
    kind === 'postgres'
      ? `ON CONFLICT (${key}) DO UPDATE SET ${columns.map((column) => `${column} = excluded.${column}`).join(', ')}`
      : `ON DUPLICATE KEY UPDATE ${columns.map((column) => `${column} = VALUES(${column})`).join(', ')}`
  return {
    saga,
    step,
    runner,
    event,
    override,
    meta,
    now,
    insertNew: (into, source) => insertNew(kind, into, source),
    replacing,
    lock: kind === 'postgres' ? 'FOR SHARE' : 'FOR UPDATE',
    beat: `INSERT INTO ${runner} (id, seen_ms) VALUES (?, ${now} + ?), (?, ${sessionOf(kind)}) ${replacing('id', ['seen_ms'])}`,
    schema: [
      `CREATE TABLE IF NOT EXISTS ${saga} (
  name ${short} NOT NULL,
  id ${id} NOT NULL,
  state ${short} NOT NULL,
  input ${long} NOT NULL,
  result ${long},
  problem ${long},
  epoch integer NOT NULL,
  runner ${short},
  begun_ms bigint NOT NULL,
  changed_ms bigint NOT NULL,
  PRIMARY KEY (name, id)${kind === 'postgres' ? '' : ', KEY by_state (state)'}
${end}`,
      // A partial index: most sagas have ended, and runners poll for the open ones every second.
      ...(kind === 'postgres'
        ? [`CREATE INDEX IF NOT EXISTS ${indexNamed('_open')} ON ${saga} (state) WHERE state IN (${OPEN})`]
        : []),
      `CREATE TABLE IF NOT EXISTS ${step} (
  name ${short} NOT NULL,
  id ${id} NOT NULL,
  step ${short} NOT NULL,
  place integer NOT NULL,
  state ${short} NOT NULL,
  has_undo smallint NOT NULL,
  result ${long} NOT NULL,
  PRIMARY KEY (name, id, step)
${end}`,
      `CREATE TABLE IF NOT EXISTS ${runner} (
  id ${short} NOT NULL PRIMARY KEY,
  seen_ms bigint NOT NULL
${end}`,
      `CREATE TABLE IF NOT EXISTS ${meta} (
  one smallint NOT NULL PRIMARY KEY,
  version integer NOT NULL
${end}`,
      `CREATE TABLE IF NOT EXISTS ${event} (
  name ${short} NOT NULL,
  id ${id} NOT NULL,
  event ${short} NOT NULL,
  state ${short} NOT NULL,
  due_ms bigint,
  data ${long} NOT NULL,
  PRIMARY KEY (name, id, event)${kind === 'postgres' ? '' : ', KEY by_due (event, due_ms)'}
${end}`,
      ...(kind === 'postgres'
        ? [`CREATE INDEX IF NOT EXISTS ${indexNamed('_due')} ON ${event} (due_ms) WHERE event = '${WAKE}'`]
        : []),
      `CREATE TABLE IF NOT EXISTS ${override} (
  name ${short} NOT NULL,
  id ${id} NOT NULL,
  step ${short} NOT NULL,
  at_ms bigint NOT NULL,
  action ${short} NOT NULL,
  who ${long} NOT NULL,
  reason ${long} NOT NULL,
  PRIMARY KEY (name, id, step, at_ms)
${end}`,
    ],
  }
}

/** The error codes of PostgreSQL and MySQL for a table that does not exist. */
export const MISSING_TABLE_CODES = new Set<unknown>(['42P01', 'ER_NO_SUCH_TABLE'])

/** Treats a missing table as empty: release 0.3.0 created fewer tables, and none exist before the first deploy. */
export async function unlessMissing<T>(rows: Promise<readonly T[]>): Promise<readonly T[]> {
  return rows.catch((error: { readonly code?: unknown }) => {
    if (MISSING_TABLE_CODES.has(error.code)) return []
    throw error
  })
}
