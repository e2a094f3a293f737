import { quoted, type SqlKind } from '../../databases/sql/index.ts'

/** The version of the tables, stored in the single row of `…_meta`. A release refuses any other version. */
export const SCHEMA_VERSION = 1
export const JOURNAL_TABLE = 'concordat_journal'

/**
 * The names of a journal's tables, quoted for their database.
 *
 * The journal has one row for each branch, and that of an open branch is never deleted. A branch that has escaped has a second row, whose
 * `gid` begins with `esc_`. `txid_ms` is the time in the txid, and `due_ms` the time
 * until which a joined branch is left alone. `forgotten_ms` in the meta table is the watermark: a branch whose `txid_ms` is at or below it is never
 * admitted again. `due_ms` and `changed_ms` come from the database's clock.
 */
export interface TableNames {
  readonly table: string
  readonly meta: string
  /** Unquoted and without a schema, for the index. */
  readonly plain: string
}

/** @param name with or without a schema: `app.journal` */
export function tableNames(kind: SqlKind, name: string): TableNames {
  return { table: quoted(kind, name), meta: quoted(kind, `${name}_meta`), plain: name.split('.').at(-1) ?? name }
}

/** Statements that create the tables in PostgreSQL. They can be repeated. */
export function postgresSchema({ table, meta, plain }: TableNames): readonly string[] {
  return [
    `CREATE TABLE IF NOT EXISTS ${table} (
  gid text COLLATE "C" PRIMARY KEY,
  participant text COLLATE "C" NOT NULL,
  state text COLLATE "C" NOT NULL,
  txid_ms bigint NOT NULL,
  due_ms bigint NOT NULL,
  changed_ms bigint NOT NULL
)`,
    `CREATE INDEX IF NOT EXISTS "${plain}_by_state" ON ${table} (participant, state, changed_ms)`,
    `CREATE TABLE IF NOT EXISTS ${meta} (
  one smallint PRIMARY KEY CHECK (one = 1),
  version integer NOT NULL,
  forgotten_ms bigint NOT NULL
)`,
    `INSERT INTO ${meta} VALUES (1, ${SCHEMA_VERSION}, 0) ON CONFLICT DO NOTHING`,
  ]
}

/** Statements that create the tables in MySQL and MariaDB. They can be repeated. */
export function mysqlSchema({ table, meta, plain }: TableNames): readonly string[] {
  return [
    `CREATE TABLE IF NOT EXISTS ${table} (
  gid VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
  participant VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  state VARCHAR(10) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
  txid_ms BIGINT NOT NULL,
  due_ms BIGINT NOT NULL,
  changed_ms BIGINT NOT NULL,
  KEY \`${plain}_by_state\` (participant, state, changed_ms)
) ENGINE=InnoDB`,
    `CREATE TABLE IF NOT EXISTS ${meta} (
  one TINYINT NOT NULL PRIMARY KEY,
  version INT NOT NULL,
  forgotten_ms BIGINT NOT NULL
) ENGINE=InnoDB`,
    `INSERT IGNORE INTO ${meta} VALUES (1, ${SCHEMA_VERSION}, 0)`,
  ]
}
