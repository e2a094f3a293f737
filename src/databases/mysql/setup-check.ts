import type { SetupProblem } from '../sql/index.ts'
import { Errno, errnoOf, RECOVER_REFUSED } from './errors.ts'
import type { Run } from './shapes.ts'
import { xaRecover } from './xa.ts'

/**
 * In older versions, prepared branches roll back on disconnect (MariaDB) or can't be ended by other sessions (MySQL).
 */
const MARIADB_MIN = [10, 5, 2] as const
const MYSQL_MIN = [8, 0, 29] as const
/** In older versions with a binary log, XA PREPARE returns before InnoDB has flushed the branch. */
const MYSQL_BINLOG_SAFE = [8, 0, 30] as const

/** SQL for whether a vote or a commit is on disk when it is answered. MariaDB's value 3 flushes more often than 1. */
export const FLUSHES = '@@innodb_flush_log_at_trx_commit IN (1, 3)'
export const UNFLUSHED =
  'its setting innodb_flush_log_at_trx_commit is not 1, so a crash can lose its part of a committed transaction. Set it to 1, or if the data is disposable, set the option allowUnflushed.'

type Version = readonly [number, number, number]

/** The problems of a MySQL or MariaDB server, worst first. */
export async function surveyMysql(run: Run): Promise<readonly SetupProblem[]> {
  const row = (await run(`SELECT VERSION() AS version, @@log_bin AS binlog, ${FLUSHES} AS flushes`))[0] ?? {}
  const version = String(row.version)
  const findings = [...versionFindings(version, Number(row.binlog) === 1)]
  if (await isGalera(run)) {
    findings.push({
      severity: 'fatal',
      what: 'galera',
      message: 'it is a Galera cluster, which refuses XA transactions.',
    })
  }
  if (Number(row.flushes) !== 1) findings.push({ severity: 'warning', what: 'flushOff', message: UNFLUSHED })
  findings.push(...(await recoverFindings(run)))
  return findings
}

/** Exported for its tests, because few server versions are installed on any one machine. */
export function versionFindings(version: string, hasBinlog: boolean): readonly SetupProblem[] {
  const onMariadb = /mariadb/i.test(version)
  // Some MariaDB servers prepend "5.5.5-" for old replicas.
  const parts = version
    .replace(/^5\.5\.5-(?=\d)/, '')
    .split(/[.-]/)
    .map(Number)
  const found: Version = [parts[0] ?? 0, parts[1] ?? 0, parts[2] ?? 0]
  if (isBefore(found, onMariadb ? MARIADB_MIN : MYSQL_MIN)) {
    const message = `it is ${onMariadb ? 'MariaDB' : 'MySQL'} ${version}, where prepared branches are not safe; concordat needs MariaDB 10.5.2 or MySQL 8.0.29, or newer.`
    return [{ severity: 'fatal', what: 'serverTooOld', message }]
  }
  if (onMariadb || !hasBinlog || !isBefore(found, MYSQL_BINLOG_SAFE)) return []
  const message = `it is MySQL ${version} with a binary log, which loses prepared branches in a crash, so none is prepared there. Upgrade to 8.0.30 or newer, or start it with --skip-log-bin.`
  // Not fatal: a deciding database, a transaction over one database and recovery need no XA PREPARE.
  return [{ severity: 'warning', what: 'binlogUnsafeXa', message }]
}

export async function isMariadb(run: Run): Promise<boolean> {
  return /mariadb/i.test(String((await run('SELECT VERSION() AS version'))[0]?.version))
}

function isBefore(found: Version, wanted: Version): boolean {
  for (const [index, part] of wanted.entries()) {
    if (found[index] !== part) return found[index]! < part
  }
  return false
}

async function isGalera(run: Run): Promise<boolean> {
  const rows = await run("SHOW VARIABLES LIKE 'wsrep_on'")
  return String(rows[0]?.Value).toUpperCase() === 'ON'
}

async function recoverFindings(run: Run): Promise<SetupProblem[]> {
  try {
    await xaRecover(run)
    return []
  } catch (error) {
    if (errnoOf(error) !== Errno.recoverRefused) throw error
    return [{ severity: 'warning', what: 'xaRecoverRefused', message: RECOVER_REFUSED }]
  }
}

/** Whether the server is read-only, as replicas are. */
export async function isReplica(run: Run): Promise<boolean> {
  return !isOff((await run('SELECT @@read_only AS replica LIMIT 1'))[0]?.replica)
}

/** A setting may be a number or a word: `read_only` is a word from MariaDB 12 on. */
export function isOff(setting: unknown): boolean {
  return /^(?:0|off)$/i.test(String(setting))
}
