import { GID_PREFIX, type Gid, txidTimeMs } from '../../base/index.ts'
import { nowOf } from '../../databases/sql/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import type { BranchState } from '../service/journal.ts'
import { mysqlSchema, postgresSchema, type TableNames, tableNames } from './schema.ts'
import type { JournalOwner } from './service-journal.ts'

/**
 * The journal's statements. Values are part of their text, which is safe: ids, names and states contain only plain
 * characters (checked when they are created), and all other values are numbers.
 */
export interface Dialect {
  readonly names: TableNames
  readonly schema: readonly string[]
  /** Creates the tables, also if several instances start at the same time. */
  readonly create: readonly string[]
  /** The clause with which an INSERT leaves an existing row alone, and waits for a transaction that is inserting it. */
  readonly unlessExists: string
  /** The database's clock in ms since 1970, because the instances' clocks may differ. */
  readonly now: string
  /** Settings that protect data in a crash, as rows of `name` and `value`, with the expected values. */
  readonly settings: { readonly sql: string; readonly wanted: Readonly<Record<string, string>> }
  /** Returns a row for each table of a type that loses data in a crash. */
  readonly unsafeTables: string
  /** Returns a row if the server's settings prevent the journal's writes, with advice. */
  readonly obstacle: { readonly sql: string; readonly message: string } | undefined
  /** Error codes for a missing table or missing privileges. */
  readonly missing: ReadonlySet<string | number>
}

export function postgresDialect(table: string, names: TableNames = tableNames('postgres', table)): Dialect {
  const schema = postgresSchema(names)
  // IF NOT EXISTS alone fails if two instances run it at the same time.
  const lock = `SELECT pg_advisory_xact_lock(hashtext('concordat journal'))`
  return {
    names,
    schema,
    create: ['BEGIN', lock, ...schema, 'COMMIT'],
    unlessExists: 'ON CONFLICT DO NOTHING',
    now: nowOf('postgres'),
    settings: {
      sql: "SELECT name, setting AS value FROM pg_settings WHERE name IN ('fsync', 'full_page_writes')",
      wanted: { fsync: 'on', full_page_writes: 'on' },
    },
    unsafeTables: `SELECT relname AS name FROM pg_class WHERE oid IN ('${names.table}'::regclass, '${names.meta}'::regclass) AND relpersistence <> 'p'`,
    obstacle: undefined,
    missing: new Set(['42P01', '3F000', '42501', '42703']),
  }
}

export function mysqlDialect(table: string, names: TableNames = tableNames('mysql', table)): Dialect {
  const [schema, plain] = table.includes('.') ? table.split('.') : [undefined, table]
  const database = schema === undefined ? 'DATABASE()' : `'${schema}'`
  return {
    names,
    schema: mysqlSchema(names),
    create: mysqlSchema(names),
    // Not INSERT IGNORE: its shared lock on an existing row deadlocks when two transactions then need the exclusive
    // lock.
    unlessExists: `ON DUPLICATE KEY UPDATE gid = ${names.table}.gid`,
    now: nowOf('mysql'),
    settings: {
      sql: "SELECT 'innodb_flush_log_at_trx_commit' AS name, CAST(@@innodb_flush_log_at_trx_commit AS CHAR) AS value",
      wanted: { innodb_flush_log_at_trx_commit: '1' },
    },
    unsafeTables: `SELECT table_name AS name FROM information_schema.tables WHERE table_schema = ${database} AND table_name IN ('${plain}', '${plain}_meta') AND engine <> 'InnoDB'`,
    // InnoDB then refuses writes at READ COMMITTED (error 1665), and other levels lock gaps between the rows of all
    // instances.
    obstacle: {
      sql: "SELECT 1 AS found FROM DUAL WHERE @@log_bin = 1 AND @@SESSION.binlog_format = 'STATEMENT'",
      message:
        'binlog_format is STATEMENT, so the server refuses writes at READ COMMITTED, which the journal needs. Set binlog_format to ROW or MIXED in the server, and let the pool open new connections',
    },
    missing: new Set([1146, 1049, 1142, 1044, 1054]),
  }
}

/** The id has the length of the gid, which may fill the column. */
function escapeKeyOf(key: BranchKey): BranchKey {
  return { ...key, gid: key.gid.replace(GID_PREFIX, 'esc_') as Gid }
}

/** Builds the statements for one service's rows. */
export class JournalTable {
  readonly #dialect: Dialect
  readonly #owner: JournalOwner

  constructor(dialect: Dialect, owner: JournalOwner) {
    this.#dialect = dialect
    this.#owner = owner
  }

  /** Inserts a row, unless it exists. Inserts none for a txid before the watermark, because such a branch without a row has ended. */
  insert({ gid, txid }: BranchKey, state: BranchState, dueInMs: number): string {
    const { names, now, unlessExists } = this.#dialect
    return `INSERT INTO ${names.table} (gid, participant, state, txid_ms, due_ms, changed_ms)
    SELECT '${gid}', '${this.#owner.name}', '${state}', ${txidTimeMs(txid)}, ${now} + ${Math.ceil(dueInMs)}, ${now}
    FROM ${names.meta} WHERE one = 1 AND forgotten_ms < ${txidTimeMs(txid)} ${unlessExists}`
  }

  /** Inserts the row that marks an escape of the branch. It looks like an ended branch, so every release ignores it and later deletes it. */
  insertEscape(key: BranchKey): string {
    return this.insert(escapeKeyOf(key), 'aborted', 0)
  }

  /** Call it with the lock on the branch's row. */
  selectEscape(key: BranchKey): string {
    return this.lock(escapeKeyOf(key))
  }

  /** Selects the row's newest state and locks the row until this transaction has ended. */
  lock({ gid }: BranchKey): string {
    return `SELECT state FROM ${this.#dialect.names.table} WHERE gid = '${gid}' FOR UPDATE`
  }

  update({ gid }: BranchKey, state: BranchState): string {
    const { names, now } = this.#dialect
    return `UPDATE ${names.table} SET state = '${state}', changed_ms = ${now} WHERE gid = '${gid}'`
  }

  /** Selects the open branches of this service and cluster. */
  open(): string {
    const { names, now } = this.#dialect
    const { name, clusterId, openMax } = this.#owner
    const prefix = `${GID_PREFIX}${clusterId}_`
    // LEAST limits the time to the original one, in case the clock was ahead when the row was written.
    return `SELECT gid, state, LEAST(due_ms - ${now}, due_ms - changed_ms) AS due_in_ms, ${now} - changed_ms AS age_ms FROM ${names.table}
      WHERE participant = '${name}' AND state IN ('joined', 'prepared', 'refused') AND LEFT(gid, ${prefix.length}) = '${prefix}'
      ORDER BY changed_ms LIMIT ${openMax}`
  }
}
