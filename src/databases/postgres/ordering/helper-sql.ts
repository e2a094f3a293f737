// PostgreSQL aborts a transaction only for two consecutive read-write conflicts, H → T → U, where U prepares before H and T have ended
// (src/backend/storage/lmgr/predicate.c). A **helper** H is a prepared transaction that has read CONFLICT_TABLE, and every branch T inserts
// a row there. So one real conflict T → U is enough: U can't prepare while T is prepared, and T can't if U was first. The technique is
// Sonata's (Tang et al., VLDB 2025), but here all branches of all processes share the helpers.
//
// 1. A helper writes nothing, so no conflict can abort it. It is not READ ONLY, because the server would then discount its conflicts.
// 2. Its conflicts vanish with it. So each branch pins one helper with a shared advisory lock, which a prepared branch keeps, and a helper
//    is rolled back only under the exclusive lock.
// 3. A restart or a promotion drops all conflicts of prepared transactions. So a helper counts only in the run of the server that prepared
//    it, and the server itself refuses the read of a new helper while a recovered branch has a row in the table.

export const CONFLICT_TABLE = 'public.concordat_conflict'
/** It has no rows, and safety does not depend on it. Writers lock it as they prepare, so a reader can keep them out. */
export const GATE_TABLE = 'public.concordat_gate'

/** A publication of all tables would refuse DELETE without a replica identity. */
export const SCHEMA = [
  `CREATE TABLE IF NOT EXISTS ${CONFLICT_TABLE} (has_helper boolean NOT NULL, is_serializable boolean NOT NULL)`,
  `ALTER TABLE ${CONFLICT_TABLE} REPLICA IDENTITY FULL`,
  `CREATE TABLE IF NOT EXISTS ${GATE_TABLE} ()`,
].join('; ')

export const grantTo = (user: string): string =>
  `GRANT SELECT, INSERT, DELETE ON ${CONFLICT_TABLE}, ${GATE_TABLE} TO ${user}`

/** Selects whether the tables `exist`, and whether this user `may_use` them. Row-level security could spare a helper its read. */
export const TABLES = `SELECT count(*) = 2 AS exist, count(*) = 2 AND bool_and(NOT relrowsecurity AND relpersistence = 'p'
    AND has_schema_privilege(relnamespace, 'USAGE') AND has_table_privilege(oid, 'SELECT') AND has_table_privilege(oid, 'INSERT')
    AND has_table_privilege(oid, 'DELETE')) AS may_use, quote_ident(current_user) AS username
  FROM pg_class WHERE concat(relnamespace::regnamespace, '.', relname) IN ('${CONFLICT_TABLE}', '${GATE_TABLE}')
    AND relname IN ('concordat_conflict', 'concordat_gate')`

const PREFIX = 'concordat-helper_'
const HELPER = new RegExp(`^${PREFIX}\\d+_[0-9a-f]{16}$`)

export function isHelper(gid: unknown): boolean {
  return HELPER.test(String(gid))
}

/** @param database its oid */
export function helperPrefix(database: string): string {
  return `${PREFIX}${database}_`
}

/** The start time does not change when the server recovers from the crash of a backend, or is promoted. The end of the replay does. */
const SERVER_RUN = 'extract(epoch FROM pg_postmaster_start_time()), pg_last_wal_replay_lsn()'

export const pinKey = (gid: string): string => `hashtextextended(${gid}, 0)`
/** A helper holds this lock until it ends. */
const lifeKey = (gid: string): string => `hashtextextended(concat(${gid}, ${SERVER_RUN}), 1)`
const IS_LIVE = `NOT pg_try_advisory_xact_lock_shared(${lifeKey('gid')})`

/** The helpers of this database, newest first. */
export const LIST = `SELECT gid, abs(extract(epoch FROM clock_timestamp() - prepared) * 1000)::float8 AS age, ${IS_LIVE} AS live,
    pg_has_role(owner, 'MEMBER') AS ours
  FROM pg_prepared_xacts WHERE database = current_database() AND starts_with(gid, '${PREFIX}') ORDER BY prepared DESC`

/** A standby need not have it, so PREPARE does not wait for one. */
export function prepareHelper(gid: string): string {
  return `BEGIN ISOLATION LEVEL SERIALIZABLE READ WRITE; SET LOCAL synchronous_commit = off; SET LOCAL row_security = off;
    SELECT count(*), pg_advisory_xact_lock(${lifeKey(`'${gid}'`)}) FROM ${CONFLICT_TABLE}; PREPARE TRANSACTION '${gid}'`
}

/**
 * Pins the newest helper, checks that it still exists, and only then conflicts with it. A null fails the statement, and so the PREPARE or
 * COMMIT behind it.
 */
export function conflictWithHelper(prefix: string): string {
  return `INSERT INTO ${CONFLICT_TABLE} SELECT
    (SELECT true FROM (SELECT gid FROM pg_prepared_xact() WHERE starts_with(gid, '${prefix}') ORDER BY prepared DESC OFFSET 0) AS helpers
      WHERE CASE WHEN pg_try_advisory_xact_lock_shared(${pinKey('gid')}) THEN ${IS_LIVE} END LIMIT 1),
    nullif(current_setting('transaction_isolation') = 'serializable', false)`
}

/** Not at SERIALIZABLE, where it would conflict with the helpers. */
export const DELETE_ROWS = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL synchronous_commit = off;
  DELETE FROM ${CONFLICT_TABLE} WHERE (SELECT pg_try_advisory_xact_lock(${pinKey(`'${CONFLICT_TABLE}'`)})); COMMIT`

/** A writer must not wait here: the reader may be waiting for the writer's locks in another database. */
export const PASS_GATE = `LOCK ${GATE_TABLE} IN ROW EXCLUSIVE MODE NOWAIT`
export const CLOSE_GATE = `LOCK ${GATE_TABLE} IN SHARE MODE`
export const IS_GATE_CLOSED = `SELECT EXISTS (SELECT FROM pg_locks WHERE mode = 'ShareLock' AND relation = '${GATE_TABLE}'::regclass
  AND database = (SELECT oid FROM pg_database WHERE datname = current_database())) AS closed`
