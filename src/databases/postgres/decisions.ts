import type { Claim } from '../../protocol/index.ts'
import type { DecisionDialect, Query, RefusedInsert, TableNames, TablesProblem } from '../sql/index.ts'
import { HIDDEN_TIMELINE } from '../sql/index.ts'
import { isLockHeld } from './branch/running-lock.ts'
import { literal } from './driver.ts'
import { isRefusal, sqlStateOf, standbyError } from './errors.ts'
import { assertAllVisible, HiddenRowsError, hasRowSecurity } from './row-security.ts'

const TIMELINE = `(SELECT concat(system_identifier, '-', left(pg_walfile_name(pg_current_wal_insert_lsn()), 8))
  FROM pg_control_system())`

/** A COMMIT must reach the disk, and a synchronous standby if there is one. Stricter settings stay. */
export const DURABLE = `CASE WHEN current_setting('synchronous_commit') IN ('off', 'local')
  THEN set_config('synchronous_commit', 'on', true) END`

/** Its own statements follow each other at once, so a session that is idle for longer belongs to a stalled process. */
const IDLE_MS_MAX = 5_000
const LOCK_TIMEOUT_MS = 200

/** The decision tables in PostgreSQL. */
export class PostgresDecisions implements DecisionDialect {
  readonly kind = 'postgres'
  readonly randomId = 'gen_random_uuid()'
  readonly isRunning = isLockHeld
  /** Some managed servers don't reveal it. */
  #timeline = TIMELINE
  /** As of the last `locate`. */
  #hasRowSecurity = false

  readonly schema = ({ decision, claim, meta }: TableNames): readonly string[] => [
    `CREATE TABLE IF NOT EXISTS ${decision} (txid uuid PRIMARY KEY, committed boolean NOT NULL, others text, asked bigint NOT NULL)`,
    `CREATE TABLE IF NOT EXISTS ${claim} (issuer bigint, from_ms bigint, before_ms bigint NOT NULL, history text NOT NULL, others text, PRIMARY KEY (issuer, from_ms))`,
    `CREATE TABLE IF NOT EXISTS ${meta} (one integer PRIMARY KEY, version integer NOT NULL, id uuid NOT NULL, watermark_ms bigint NOT NULL, cleaned_ms bigint NOT NULL)`,
  ]

  async locate(query: Query, table: string, tables: readonly string[]): Promise<string | undefined> {
    await this.#probeTimeline(query)
    const [row] =
      await query(`SELECT relnamespace::regnamespace::text AS name, (${hasRowSecurity(tables)})::int AS secured
      FROM pg_class WHERE oid = to_regclass('${table}')`)
    this.#hasRowSecurity = Number(row?.secured) === 1
    if (this.#hasRowSecurity) await assertAllVisible(query, tables)
    return row === undefined ? undefined : String(row.name)
  }

  async create(query: Query, statements: readonly string[]): Promise<void> {
    // The statements of one string run in one transaction. IF NOT EXISTS alone fails if two processes run it at the same time.
    const lock = `SELECT pg_advisory_xact_lock(hashtext('concordat decisions'))`
    // At a higher level, the snapshot would be older than the row of the process that had the lock before.
    await query(['SET TRANSACTION ISOLATION LEVEL READ COMMITTED', lock, ...statements].join(';\n'))
  }

  async begin(query: Query, _session: unknown, tables: readonly string[]): Promise<void> {
    const isSecured = this.#hasRowSecurity
    // With `off`, a statement fails instead of being filtered. The lock keeps the policies as they are.
    const visibility = isSecured ? `LOCK ${tables.join(', ')} IN ACCESS SHARE MODE` : 'SET LOCAL row_security = off'
    // READ WRITE fails on a standby, which must decide nothing.
    const sql = `BEGIN ISOLATION LEVEL READ COMMITTED READ WRITE; SET LOCAL lock_timeout = ${LOCK_TIMEOUT_MS};
      SET LOCAL idle_in_transaction_session_timeout = ${IDLE_MS_MAX}; ${visibility}; SELECT ${DURABLE}`
    await query(sql).catch((error: unknown) =>
      Promise.reject(sqlStateOf(error) === '0A000' ? standbyError(error) : error),
    )
    if (isSecured) await assertAllVisible(query, tables)
  }

  /** TRUNCATE and a logical restore give the decision table another file. */
  identity({ decision }: TableNames): string {
    return `${serverOf(decision)} AS server, concat(id, '-', ${fileOf(decision)}) AS tables, ${this.#timeline} AS timeline`
  }

  aliased(table: string): { readonly into: string; readonly existing: string } {
    return { into: `${table} AS existing`, existing: 'existing' }
  }

  onConflict(key: string, assignments: string): string {
    return `ON CONFLICT (${key}) DO UPDATE SET ${assignments}`
  }

  deleteCommitRows(table: string, txids: readonly string[]): string {
    return `DELETE FROM ${table} WHERE txid = ANY ('{${txids.join(',')}}'::uuid[]) AND committed`
  }

  deleteClaims(table: string, claims: readonly Claim[]): string {
    const old = claims.map(({ issuer, fromMs, beforeMs }) => `(${issuer}, ${fromMs}, ${beforeMs})`)
    return `DELETE FROM ${table} WHERE (issuer, from_ms, before_ms) IN (VALUES ${old.join(', ')})`
  }

  problemOf(error: unknown): TablesProblem | undefined {
    return error instanceof HiddenRowsError ? 'hidden' : PROBLEMS[sqlStateOf(error ?? {}) ?? '']
  }

  async #probeTimeline(query: Query): Promise<void> {
    // A standby would refuse too. Afterwards it may have been promoted.
    if ((await query('SELECT pg_is_in_recovery() AS standby'))[0]?.standby === true) throw standbyError()
    try {
      await query(`SELECT ${TIMELINE}`)
      this.#timeline = TIMELINE
    } catch (error) {
      if (!isRefusal(error)) throw error
      this.#timeline = `'${HIDDEN_TIMELINE}'`
    }
  }
}

/** Cheap enough for every commit row. A copy of a server has another start time. */
function serverOf(table: string): string {
  return `concat((extract(epoch FROM pg_postmaster_start_time()) * 1000000)::bigint, '-',
    encode(convert_to(current_database(), 'UTF8'), 'hex'), '/', ${fileOf(table)})`
}

function fileOf(table: string): string {
  return `pg_relation_filenode(${literal(table)})`
}

const PROBLEMS: Readonly<Record<string, TablesProblem>> = {
  '42P01': 'missing',
  '42501': 'denied',
  '55P03': 'lockTimeout',
}

/** The parameter is empty if the client knows that the transaction is still the branch's. */
export const IS_OURS = `$1::text IN ('', current_setting('concordat.branch', true))`

/**
 * Precedes the insertion of a commit row. Selects whether the transaction is still the branch's (`ours`). Parameters: its marker, and how
 * long the session may stay idle.
 */
export const BEFORE_COMMIT_ROW = `SELECT ${IS_OURS} AS ours, ${DURABLE},
  set_config('idle_in_transaction_session_timeout', $2, true)`

/** The parameters of both: `serverOf` at the claim, the txid, and the other databases. */
export interface CommitRowInsertions {
  readonly table: string
  /**
   * Follows `BEFORE_COMMIT_ROW`, and takes the marker as its first parameter. If the application has ended the branch's transaction, the
   * INSERT would commit by itself; so it writes only in that transaction.
   */
  readonly alone: string
  /** P1: it has no WHERE clause, because COMMIT follows unless it fails. */
  readonly withCommit: string
}

export function commitRowInsertions(table: string): CommitRowInsertions {
  const into = `INSERT INTO ${table} (txid, committed, others, asked)`
  // Another server, or a table that was emptied since the claim, may lack abort rows. Only the INSERT locks the table, so there a null key
  // reports both.
  const key = (first: number): string => `CASE WHEN ${serverOf(table)} = $${first} THEN $${first + 1}::uuid END`
  return {
    table,
    alone: `${into} SELECT ${key(2)}, true, $4, 0 WHERE ${IS_OURS}`,
    // The value of `committed` is always true.
    withCommit: `${into} VALUES (${key(1)}, (${DURABLE}) IS DISTINCT FROM '', $3, 0)`,
  }
}

/** What an error of these statements says about the row. @throws the error if it says nothing */
export function refusedCommitRow(table: string, error: unknown): RefusedInsert {
  // A deferred constraint of the application raises the same state.
  const { table: violated, table_name = violated } = error as { table?: unknown; table_name?: unknown }
  const state = table.endsWith(`"${String(table_name)}"`) ? sqlStateOf(error) : undefined
  if (state === '23505') return 'duplicate'
  if (state === '23502') return 'otherServer'
  throw error
}
