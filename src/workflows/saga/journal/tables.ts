import { columnsOf, insertNew, nowOf, quoted, type SqlKind, sessionOf } from '../../../databases/sql/index.ts'

/**
 * The version of the tables. A release refuses any other one. Later releases add only tables, never columns: so releases work side by side
 * on the same sagas, and no ALTER TABLE waits behind a long transaction while all others wait behind it.
 */
export const TABLES_VERSION = 1
export const DEFAULT_TABLE = 'concordat_saga'

/** What differs between the databases that can keep sagas. */
export interface SagaTables {
  readonly saga: string
  readonly step: string
  readonly runner: string
  /** What sagas wait for, and what they were told. */
  readonly event: string
  /** What people decided about stuck sagas. */
  readonly override: string
  readonly meta: string
  /** Statements that create the tables. They can be repeated. */
  readonly schema: readonly string[]
  /** The database's clock in ms since 1970, because the clocks of runners differ. */
  readonly now: string
  /** Locks the rows of a SELECT against changes until the commit. MariaDB would release a share lock at XA PREPARE. */
  readonly lock: string
  /** Adds rows unless they exist, and counts only new ones. @param source VALUES, or a SELECT */
  insertNew(into: string, source: string): string
  /** Ends an INSERT that changes these columns if a row with its key exists. */
  readonly replacing: (key: string, columns: readonly string[]) => string
  /** Adds or renews a runner's two rows. */
  readonly beat: string
}

/** The states of a saga that a runner works on, for SQL. */
export const OPEN = "'running', 'turning'"

/** The event in whose row stands when a waiting saga must run even if it is told nothing. */
export const WAKE = '#wake'

/** Ends the id of a runner's second row, which holds its last session in place of a time: see `TABLES_VERSION` on columns. */
export const SESSION = '#session'

/** @param table the name of the first table, with or without a schema; the others begin with it */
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
      // Ended sagas are many, and open ones are looked for each second.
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
