export type SqlKind = 'postgres' | 'mysql'

/** The column types of Concordat's tables in one dialect. */
export interface Columns {
  /** Up to 110 characters, compared byte by byte. */
  readonly short: string
  /** Up to 200 characters. */
  readonly id: string
  readonly long: string
  /** A number that the database gives each new row. */
  readonly serial: string
  /** Closes CREATE TABLE. */
  readonly end: string
}

const COLUMNS: Readonly<Record<SqlKind, Columns>> = {
  postgres: {
    short: 'text COLLATE "C"',
    id: 'text COLLATE "C"',
    long: 'text',
    serial: 'bigint GENERATED ALWAYS AS IDENTITY',
    end: ')',
  },
  mysql: {
    short: 'VARCHAR(110) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin',
    id: 'VARCHAR(200) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin',
    long: 'MEDIUMTEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin',
    serial: 'BIGINT AUTO_INCREMENT',
    end: ') ENGINE=InnoDB',
  },
}

export function columnsOf(kind: SqlKind): Columns {
  return COLUMNS[kind]
}

/** The database's clock in ms since 1970, because the clocks of processes differ. */
export function nowOf(kind: SqlKind): string {
  // UNIX_TIMESTAMP(NOW()) would pass through local time, and be wrong in the hour that repeats when daylight saving
  // time ends.
  return kind === 'postgres'
    ? '(extract(epoch FROM clock_timestamp()) * 1000)::bigint'
    : "(TIMESTAMPDIFF(MICROSECOND, '1970-01-01 00:00:00', UTC_TIMESTAMP(3)) DIV 1000)"
}

/** SQL for the id of the current session. */
export function sessionOf(kind: SqlKind): string {
  return kind === 'postgres' ? 'pg_backend_pid()' : 'CONNECTION_ID()'
}

/** Finds a row while the session with this id is open. */
export function findSession(kind: SqlKind): string {
  return kind === 'postgres'
    ? 'SELECT 1 FROM pg_stat_activity WHERE pid = ?'
    : 'SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = ?'
}

/** Adds rows unless they exist, and counts only new ones. @param source VALUES, or a SELECT */
export function insertNew(kind: SqlKind, into: string, source: string): string {
  return kind === 'postgres'
    ? `INSERT INTO ${into} ${source} ON CONFLICT DO NOTHING`
    : `INSERT IGNORE INTO ${into} ${source}`
}

/** @param table the name of one of Concordat's tables, with or without a schema */
export function quoted(kind: SqlKind, table: string): string {
  const mark = kind === 'postgres' ? '"' : '`'
  return table
    .split('.')
    .map((part) => `${mark}${part}${mark}`)
    .join('.')
}
