import type { Clock } from '../../base/index.ts'
import { toError } from '../../base/index.ts'
import type { Observation } from '../sql/index.ts'
import { clockObservation, error, ok, warning } from '../sql/index.ts'
import { errnoOf, isDenied } from './errors.ts'
import { isOff, surveyMysql } from './setup-check.ts'
import type { Row, Run } from './shapes.ts'
import { WITHOUT_ROWS, type Witness } from './witness.ts'

/** The maximum number of tables that a message names. */
const NAMED_MAX = 5

const SERVER = `SELECT VERSION() AS version, @@log_bin AS binlog, @@sync_binlog AS sync_binlog,
  @@innodb_flush_log_at_trx_commit AS flush, @@innodb_doublewrite AS doublewrite, @@read_only AS read_only,
  @@default_storage_engine AS engine, CURRENT_USER() AS username, UNIX_TIMESTAMP(NOW(3)) * 1000 AS clock_ms`

/** Tables of the URL's database that can't take part, because writes to them are not rolled back. */
const OTHER_ENGINES = `SELECT table_name AS name, engine AS engine FROM information_schema.tables
  WHERE table_schema = DATABASE() AND table_type = 'BASE TABLE' AND engine <> 'InnoDB' ORDER BY table_name`

/** Tables of the URL's database without a primary key. */
const WITHOUT_KEY = `SELECT t.table_name AS name FROM information_schema.tables t
  WHERE t.table_schema = DATABASE() AND t.table_type = 'BASE TABLE' AND t.engine = 'InnoDB' AND NOT EXISTS (
    SELECT 1 FROM information_schema.statistics s WHERE s.table_schema = t.table_schema AND s.table_name = t.table_name
      AND s.non_unique = 0 GROUP BY s.index_name HAVING SUM(s.nullable = 'YES') = 0)
  ORDER BY t.table_name`

/** Other users with sessions in the URL's database, as far as PROCESS shows them. */
const OTHER_USERS = `SELECT DISTINCT user AS name FROM information_schema.processlist
  WHERE db = DATABASE() AND user <> SUBSTRING_INDEX(USER(), '@', 1) ORDER BY user`

const GRANTEE = `CONCAT('''', REPLACE(CURRENT_USER(), '@', '''@'''), '''')`

/**
 * The privilege to kill other users' statements. Privileges of roles are not visible here, so a user with a role is
 * assumed to have it.
 */
const ENDS_OTHERS = `SELECT 1 FROM information_schema.user_privileges
  WHERE privilege_type IN ('SUPER', 'CONNECTION ADMIN', 'CONNECTION_ADMIN') AND grantee = ${GRANTEE}
  UNION SELECT 1 FROM DUAL WHERE COALESCE(CURRENT_ROLE(), 'NONE') <> 'NONE'`

/** Checks that a MySQL or MariaDB server supports Concordat's guarantees. */
export async function examineMysql(run: Run, clock: Clock): Promise<readonly Observation[]> {
  const askedMs = clock.wallMs()
  const row = (await run(SERVER))[0] ?? {}
  const answeredMs = clock.wallMs()
  const found = await surveyMysql(run)
  const has = (what: string): boolean => found.some((finding) => finding.what === what)
  return [
    version(String(row.version), has),
    ...(has('galera')
      ? [
          error(
            'galera',
            'It is a Galera cluster, which refuses XA transactions.',
            'Use a server outside a Galera cluster.',
          ),
        ]
      : []),
    ...(!isOff(row.read_only)
      ? [
          error(
            'readOnly',
            'The server is read-only (read_only is on): it is a replica.',
            'Use the URL of the primary.',
          ),
        ]
      : []),
    has('xaRecoverRefused')
      ? error(
          'xaRecoverRefused',
          `User ${row.username} may not run XA RECOVER, so the coordinators can't find branches left behind.`,
          GRANT_RECOVER,
        )
      : ok('xaRecover', `User ${row.username} may list prepared branches.`),
    await canSeeTransactions(run, /mariadb/i.test(String(row.version))),
    ...(await deadlockVictims(run, row)),
    engines(row, await run(OTHER_ENGINES)),
    ...(Number(row.binlog) === 1 ? keys(await run(WITHOUT_KEY)) : []),
    durability(row),
    ...binaryLog(row),
    ...(await replication(run, row)),
    clockObservation(Number(row.clock_ms), askedMs, answeredMs),
  ]
}

const GRANT_RECOVER = 'GRANT XA_RECOVER_ADMIN ON *.* TO that user.'

function version(name: string, has: (what: string) => boolean): Observation {
  if (has('serverTooOld'))
    return error(
      'serverTooOld',
      `It is ${name}, where prepared branches are not safe.`,
      'Upgrade to MariaDB 10.5.2 or MySQL 8.0.29, or newer.',
    )
  if (has('binlogUnsafeXa'))
    return warning(
      'binlogUnsafeXa',
      `It is MySQL ${name} with a binary log, which loses prepared branches in a crash. Transactions that must prepare a branch there abort.`,
      'Upgrade to 8.0.30 or newer, or start the server with --skip-log-bin.',
    )
  return ok('version', `${/mariadb/i.test(name) ? 'MariaDB' : 'MySQL'} ${name}.`)
}

async function canSeeTransactions(run: Run, isMariadb: boolean): Promise<Observation> {
  try {
    await run('SELECT 1 FROM information_schema.innodb_trx LIMIT 1')
    const hidden = isMariadb ? undefined : await lockWaitsHidden(run)
    if (hidden !== undefined) return hidden
    return ok('seesTransactions', 'Deadlocks are found, and concordat in-doubt can show what prepared branches block.')
  } catch (refusal) {
    if (errnoOf(refusal) === undefined) throw refusal
    return warning(
      'transactionsHidden',
      "Without PROCESS, deadlocks over this and other databases are not detected, concordat in-doubt can't show what prepared branches block, and replicas are not seen here.",
      'GRANT PROCESS ON *.* TO that user.',
    )
  }
}

/** MySQL shows lock waits only in performance_schema. */
async function lockWaitsHidden(run: Run): Promise<Observation | undefined> {
  const [setting] = await run("SHOW GLOBAL VARIABLES LIKE 'performance_schema'")
  if (setting?.Value === 'OFF')
    return warning(
      'lockWaitsHidden',
      `performance_schema is off: ${UNSEEN_WAITS}`,
      'Set performance_schema to ON and restart MySQL.',
    )
  try {
    await run('SELECT 1 FROM performance_schema.data_lock_waits LIMIT 1')
    return undefined
  } catch (refusal) {
    if (!isDenied(refusal)) throw refusal
    return warning(
      'lockWaitsHidden',
      `The user may not read performance_schema: ${UNSEEN_WAITS}`,
      'GRANT SELECT ON performance_schema.* TO that user. No restart is needed.',
    )
  }
}

const UNSEEN_WAITS =
  "deadlocks over this and other databases are not found, and concordat in-doubt can't show what prepared branches block."

/**
 * The victim of a distributed deadlock waits in one of the databases, where the coordinators must cancel its statement.
 */
async function deadlockVictims(run: Run, { username }: Row): Promise<readonly Observation[]> {
  const others = (await run(OTHER_USERS)).map(({ name }) => String(name))
  if (others.length === 0 || (await run(ENDS_OTHERS)).length > 0) return []
  return [
    warning(
      'victimsLinger',
      `User ${username} may not end statements of ${others.join(', ')}: the victim of a deadlock over this and other databases keeps its locks here until its wait ends by itself.`,
      "GRANT CONNECTION ADMIN (MariaDB) or CONNECTION_ADMIN (MySQL) ON *.* TO that user, or use the applications' user in the configuration.",
    ),
  ]
}

function engines({ engine }: Row, tables: readonly Row[]): Observation {
  const named = tables.slice(0, NAMED_MAX).map((table) => `${table.name} (${table.engine})`)
  if (named.length > 0)
    return warning(
      'notInnodb',
      `${tables.length === 1 ? '1 table is' : `${tables.length} tables are`} not InnoDB: ${named.join(', ')}${tables.length > NAMED_MAX ? ' …' : ''}. What a branch writes to them stays, even when it aborts.`,
      'ALTER TABLE … ENGINE=InnoDB, or keep them out of branches.',
    )
  if (String(engine).toLowerCase() !== 'innodb')
    return warning('notInnodb', `default_storage_engine is ${engine}: new tables can't take part.`, 'Set it to InnoDB.')
  return ok('engine', 'Every table is InnoDB.')
}

/**
 * Without a primary key a replica finds a row by reading the table, and so waits for rows that other branches have
 * prepared there. It applies transactions one after the other, so this wait never ends, and replication stops.
 */
function keys(tables: readonly Row[]): readonly Observation[] {
  if (tables.length === 0) return []
  const named = tables.slice(0, NAMED_MAX).map(({ name }) => String(name))
  return [
    warning(
      'noPrimaryKey',
      `${tables.length === 1 ? '1 table has' : `${tables.length} tables have`} no primary key: ${named.join(', ')}${tables.length > NAMED_MAX ? ' …' : ''}. A replica can stop permanently when branches change their rows.`,
      'ALTER TABLE … ADD PRIMARY KEY, or keep them out of branches. Without replicas it does no harm.',
    ),
  ]
}

function durability({ flush, doublewrite }: Row): Observation {
  if (Number(flush) !== 1)
    return error(
      'flushOff',
      `innodb_flush_log_at_trx_commit is ${flush}: a crash of the ${Number(flush) === 2 ? 'machine' : 'server'} loses votes.`,
      'Set it to 1.',
    )
  if (isOff(doublewrite))
    return warning(
      'doublewriteOff',
      'innodb_doublewrite is off: a crash of the machine can leave torn pages.',
      'Turn it on, unless the file system is known never to tear a page.',
    )
  return ok('durability', 'The setting innodb_flush_log_at_trx_commit is 1: a vote is on disk before it is given.')
}

function binaryLog({ binlog, sync_binlog }: Row): readonly Observation[] {
  if (Number(binlog) !== 1) return []
  if (Number(sync_binlog) === 1) return [ok('binlog', 'The binary log is synchronous (sync_binlog is 1).')]
  return [
    warning(
      'syncBinlog',
      `sync_binlog is ${sync_binlog}: after a crash of the machine the binary log may lack branches that InnoDB has, and replicas stay without them.`,
      'Set it to 1.',
    ),
  ]
}

async function replication(run: Run, { binlog }: Row): Promise<readonly Observation[]> {
  const observations: Observation[] = []
  const replicas = (await run("SELECT id AS id FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'"))
    .length
  const semiSync = await run(
    "SHOW GLOBAL STATUS WHERE Variable_name IN ('Rpl_semi_sync_master_status', 'Rpl_semi_sync_source_status')",
  )
  if (replicas > 0 && !semiSync.some(({ Value }) => Value === 'ON'))
    observations.push(
      warning(
        'asynchronousReplicas',
        `${replicas === 1 ? 'A replica is' : `${replicas} replicas are`} connected, and replication is asynchronous: a failover loses the latest votes, and transactions end half committed.`,
        'Turn semi-synchronous replication on, or never fail over to a replica that lacks a part of the log.',
      ),
    )
  if (Number(binlog) === 1) observations.push(...(await filters(run)))
  return observations
}

/** Filters drop parts of a branch on the way to a replica, or its XA statements. */
async function filters(run: Run): Promise<readonly Observation[]> {
  const status = await binlogStatus(run)
  const set =
    status === undefined ? [] : ['Binlog_Do_DB', 'Binlog_Ignore_DB'].filter((name) => String(status[name] ?? '') !== '')
  if (set.length === 0) return []
  return [
    warning(
      'replicationFilters',
      `The binary log is filtered (${set.map((name) => `${name} ${status?.[name]}`).join(', ')}): replicas get parts of a branch only, and XA on them breaks.`,
      'Remove the filters.',
    ),
  ]
}

/**
 * Undefined when the user lacks the privilege. Then the filters are not checked. MySQL 8.4 knows only the second name.
 */
async function binlogStatus(run: Run): Promise<Row | undefined> {
  for (const statement of ['SHOW MASTER STATUS', 'SHOW BINARY LOG STATUS']) {
    try {
      return (await run(statement))[0]
    } catch (refusal) {
      if (errnoOf(refusal) === undefined) throw refusal
    }
  }
  return undefined
}

/**
 * Whether the user may create the table. Privileges of roles are not visible here, so they count
 * as granted.
 */
const mayCreate = (
  table: string,
  database: string,
): string => `SELECT 1 FROM information_schema.user_privileges WHERE privilege_type = 'CREATE' AND grantee = ${GRANTEE}
  UNION SELECT 1 FROM information_schema.schema_privileges
    WHERE privilege_type = 'CREATE' AND grantee = ${GRANTEE} AND ${database} LIKE table_schema
  UNION SELECT 1 FROM information_schema.table_privileges
    WHERE privilege_type = 'CREATE' AND grantee = ${GRANTEE} AND table_schema = ${database} AND table_name = '${table}'
  UNION SELECT 1 FROM DUAL WHERE COALESCE(CURRENT_ROLE(), 'NONE') <> 'NONE'`

const RIGHTS = 'SELECT, INSERT, UPDATE, DELETE and CREATE'

/** Whether it can be proven later how a branch ended, because XA itself does not record that. Changes nothing. */
export async function examineWitness(run: Run, witness: Witness | undefined): Promise<Observation> {
  if (witness === undefined)
    return warning(
      'witnessOff',
      `Witness rows are off (witness: false). ${WITHOUT_ROWS}`,
      'Omit the option witness, here and in the applications: docs/reference/configuration.md.',
    )
  const { name } = witness.table
  try {
    if (await witness.table.exists(run)) {
      await witness.table.tryAll(run)
      return ok('witness', `Witness rows are on; their table ${name} exists.`)
    }
    const [table, database] = name.split('.').reverse()
    if ((await run(mayCreate(table!, database === undefined ? 'DATABASE()' : `'${database}'`))).length > 0)
      return ok(
        'witness',
        `Witness rows are on; their table ${name} does not exist yet, and is created when it is needed.`,
      )
    return warning(
      'witnessOff',
      `There is no table ${name} for witness rows, and this user may not create it. ${WITHOUT_ROWS}`,
      `Grant ${RIGHTS} on it to this user and to those of the applications.`,
    )
  } catch (refusal) {
    if (errnoOf(refusal) === undefined) throw refusal
    if (!witness.isRequired)
      return warning(
        'witnessOff',
        `This user can't use a table ${name} for witness rows (${toError(refusal).message}). ${WITHOUT_ROWS}`,
        `Grant ${RIGHTS} on it to this user and to those of the applications.`,
      )
    return error(
      'witnessUnusable',
      `Witness rows are on, and this user can't use their table ${name} (${toError(refusal).message}): the coordinators can't tell how branches ended, and old rows stay.`,
      `Grant ${RIGHTS} on it to this user.`,
    )
  }
}
