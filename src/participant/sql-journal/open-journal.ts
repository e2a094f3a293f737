import { ConcordatError, option } from '../../base/index.ts'
import {
  LocalDatabase,
  type LocalDriver,
  mysqlLocalDriver,
  postgresLocalDriver,
  type Rows,
} from '../../databases/local/index.ts'
import type { MysqlPool, MysqlSession } from '../../databases/mysql/index.ts'
import type { PostgresPool, PostgresSession } from '../../databases/postgres/index.ts'
import { readFacts, type SqlKind, TableLocation, tableOptions } from '../../databases/sql/index.ts'
import type { Journal } from '../service/journal.ts'
import { type Dialect, mysqlDialect, postgresDialect } from './dialect.ts'
import { JOURNAL_TABLE, SCHEMA_VERSION, type TableNames } from './schema.ts'
import type { JournalOwner, ServiceJournal } from './service-journal.ts'
import { SqlJournal } from './sql-journal.ts'

/** Options of a journal in a database. */
export interface SqlJournalOptions {
  /**
   * The table's name, with or without a schema (`app.journal`). A second table ends in `_meta`. Default
   * `concordat_journal`.
   */
  readonly table?: string
  /** Create missing tables at the start. Default false: create them in a migration (see `schema`). */
  readonly create?: boolean
  /**
   * Time limit of one local transaction with a call's work or a handler, in ms. After it, the session is closed, so
   * that a hanging process releases its locks. Default 30,000; `prepare` never gets more than the time left in its
   * transaction.
   */
  readonly timeoutMs?: number
  /**
   * How long to remember ended branches, in ms, at least one hour. Longer transactions are refused. Default one day.
   */
  readonly keepMs?: number
  /**
   * For tests with MySQL and MariaDB: accept an `innodb_flush_log_at_trx_commit` other than 1, with which a crash can lose votes.
   * Default false.
   */
  readonly allowUnflushed?: boolean
}

/** The tables of a service's journal are missing or unsuitable. Nothing was changed. */
export class JournalUnusableError extends ConcordatError {
  readonly code = 'JOURNAL_UNUSABLE'
}

type Run = (sql: string) => Promise<Rows>

const LOCAL_MS = 30_000
const DAY_MS = 86_400_000
const HOUR_MS = 3_600_000
/** The longest delay of a Node.js timer. */
const MS_MAX = 2 ** 31 - 1

/**
 * A journal in the service's PostgreSQL database. It writes in the same local transaction as the service's work.
 *
 * @param pool a `pg` Pool or a postgres.js `sql` function; close it after the participant
 * @throws InvalidOptionsError, DriverMissingError
 * @example
 * import { participant, postgresJournal } from 'concordat/participant'
 * import pg from 'pg'
 *
 * const payments = await participant({
 *   name: 'payments',
 *   coordinators: ['10.0.0.1:7400'],
 *   cluster: 'trips',
 *   journal: postgresJournal(new pg.Pool({ connectionString: process.env.PAYMENTS_URL })),
 *   async prepare({ gid }, sql) {
 *     const { rowCount } = await sql.query('select from holds where gid = $1', [gid])
 *     if (rowCount === 0) throw new Error('there is no hold for this branch')
 *   },
 *   async commit({ gid }, sql) {
 *     await sql.query('update holds set booked = true where gid = $1', [gid])
 *   },
 *   async abort({ gid }, sql) {
 *     await sql.query('delete from holds where gid = $1 and not booked', [gid])
 *   },
 * })
 */
export function postgresJournal<Pool extends PostgresPool>(
  pool: Pool,
  options: SqlJournalOptions = {},
): ServiceJournal<PostgresSession<Pool>> {
  return serviceJournal(postgresDialect, checkOptions(options), postgresLocalDriver(pool))
}

/**
 * A journal in the service's MariaDB or MySQL database (InnoDB). It writes in the same local transaction as the
 * service's work. With a binary log, `binlog_format` must be `ROW` or `MIXED`.
 *
 * @param pool a mysql2 pool, with promises or callbacks; close it after the participant
 * @throws InvalidOptionsError, DriverMissingError
 * @example
 * import { mysqlJournal } from 'concordat/participant'
 * import mysql2 from 'mysql2/promise'
 *
 * // Pass it as the option `journal` to participant() or httpParticipant().
 * const journal = mysqlJournal(mysql2.createPool(process.env.PAYMENTS_URL!))
 */
export function mysqlJournal<Pool extends MysqlPool>(
  pool: Pool,
  options: SqlJournalOptions = {},
): ServiceJournal<MysqlSession<Pool>> {
  return serviceJournal(mysqlDialect, checkOptions(options), mysqlLocalDriver(pool))
}

const checkOptions = option.object({
  ...tableOptions(JOURNAL_TABLE),
  timeoutMs: option.withDefault(option.milliseconds(1_000, MS_MAX), LOCAL_MS),
  keepMs: option.withDefault(option.milliseconds(HOUR_MS, MS_MAX), DAY_MS),
  allowUnflushed: option.withDefault(option.flag, false),
} satisfies option.ChecksOf<SqlJournalOptions>)

function serviceJournal<Sql>(
  dialectOf: (table: string, names?: TableNames) => Dialect,
  { table, create, timeoutMs: localMs, keepMs, allowUnflushed }: ReturnType<typeof checkOptions>,
  driver: LocalDriver<Sql>,
): ServiceJournal<Sql> {
  const dialect = dialectOf(table)
  const open = async (owner: JournalOwner): Promise<Journal<Sql>> => {
    const database = new LocalDatabase(`the journal of ${owner.name}`, driver, owner.clock)
    const run = (...statements: string[]): Promise<Rows> => database.run(statements, localMs)
    // Only if they are missing: CREATE INDEX IF NOT EXISTS in PostgreSQL takes a lock that waits for writers and blocks
    // new ones.
    if (create && (await versionIn(dialect, run).catch(noneIfUnusable)).length === 0) await run(...dialect.create)
    await check(dialect, run)
    if (!allowUnflushed) await checkSettings(driver.kind, dialect, owner, run)
    const names = await qualifiedNames(driver.kind, dialect.names, run)
    return SqlJournal.open({ database, dialect: dialectOf(table, names), owner, localMs, keepMs })
  }
  return { kind: driver.kind, schema: textOf(dialect), open }
}

/**
 * With their schema, because the service's handlers may change the search path or the default database of their
 * session.
 */
async function qualifiedNames(kind: SqlKind, names: TableNames, run: Run): Promise<TableNames> {
  const ask = async (sql: string): Promise<unknown> => (await run(sql))[0]?.value
  const location = await TableLocation.find(kind, names.meta, await readFacts(kind, ask), ask)
  if (location === undefined) return names
  return { ...names, table: location.qualifyText(names.table), meta: location.qualifyText(names.meta) }
}

async function check(dialect: Dialect, run: Run): Promise<void> {
  const version = Number((await versionIn(dialect, run))[0]?.version)
  if (version !== SCHEMA_VERSION) {
    throw new JournalUnusableError(
      `the journal's tables have version ${version}, but this release needs version ${SCHEMA_VERSION}; use the release that created them, or a newer one`,
    )
  }
  if (dialect.obstacle !== undefined && (await run(dialect.obstacle.sql)).length > 0)
    throw new JournalUnusableError(dialect.obstacle.message)
  const unsafeTables = await run(dialect.unsafeTables)
  if (unsafeTables.length > 0) {
    const names = unsafeTables.map(({ name, NAME }) => String(name ?? NAME)).join(', ')
    throw new JournalUnusableError(
      `${names} can lose votes in a crash; change it to a logged table (PostgreSQL) or to InnoDB (MySQL, MariaDB)`,
    )
  }
}

/** PostgreSQL's settings are not refused, because test containers and Neon turn them off. */
async function checkSettings(kind: SqlKind, dialect: Dialect, owner: JournalOwner, run: Run): Promise<void> {
  for (const { name, value } of await run(dialect.settings.sql)) {
    const wanted = dialect.settings.wanted[String(name)]
    if (wanted === value) continue
    if (kind === 'mysql')
      throw new JournalUnusableError(
        `${name} is ${value}, so a crash can lose votes; set it to ${wanted}, or in tests set the option allowUnflushed`,
      )
    owner.logger.warn(
      { setting: name, value, wanted },
      'with this setting, the journal’s database can lose votes when its machine crashes; change it to the wanted value',
    )
  }
}

function noneIfUnusable(thrown: unknown): Rows {
  if (thrown instanceof JournalUnusableError) return []
  throw thrown
}

async function versionIn(dialect: Dialect, run: Run): Promise<Rows> {
  try {
    await run(`SELECT gid, participant, state, txid_ms, due_ms, changed_ms FROM ${dialect.names.table} WHERE gid = ''`)
    return await run(`SELECT version, forgotten_ms FROM ${dialect.names.meta} WHERE one = 1`)
  } catch (thrown) {
    const { code, errno } = thrown as { readonly code?: string; readonly errno?: number }
    if (!dialect.missing.has(errno ?? '') && !dialect.missing.has(code ?? '')) throw thrown
    throw new JournalUnusableError(
      `the journal's tables can't be used: ${(thrown as Error).message}. Create them with these statements, or set the option create to true:\n${textOf(dialect)}`,
      { cause: thrown },
    )
  }
}

function textOf({ schema }: Dialect): string {
  return schema.map((statement) => `${statement};\n`).join('')
}
