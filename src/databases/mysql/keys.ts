import {
  type CompleteKeyRow,
  columnsOf,
  KEY_VERSION,
  type KeyRow,
  nowOf,
  quoted,
  type Reservation,
  reservationOf,
} from '../sql/index.ts'
import type { MysqlPooledSession } from './driver.ts'
import { errnoOf } from './errors.ts'

const ASCII = 'CHARACTER SET ascii COLLATE ascii_bin'
const COLUMNS = 'id, version, fingerprint, txid, asked, expires_ms'

/** Lock wait timeout, deadlock, the XA answers for both, and MariaDB's row that is newer than the snapshot. */
const CONFLICTS: ReadonlySet<number | undefined> = new Set([1205, 1213, 1613, 1614, 1020])

/** A duplicate must not wait for long in a session of the pool. MySQL has no timeout for one INSERT, and none below a second. */
const WITHOUT_WAITING = 'SET STATEMENT innodb_lock_wait_timeout = 0 FOR'
const SHORTEN_WAIT =
  'SET @concordat_key_wait = @@SESSION.innodb_lock_wait_timeout, SESSION innodb_lock_wait_timeout = 1'
const RESTORE_WAIT = 'SET SESSION innodb_lock_wait_timeout = @concordat_key_wait'

export interface KeyServer {
  readonly isMariadb: boolean
  /** False behind a proxy, which may not accept a statement before the last one is answered. */
  readonly hasServerSessionId: boolean
}

export function keySchema(table: string): readonly string[] {
  return [
    `CREATE TABLE IF NOT EXISTS ${quoted('mysql', table)} (id ${columnsOf('mysql').short} PRIMARY KEY, version INT NOT NULL, fingerprint VARCHAR(64) ${ASCII}, txid CHAR(36) ${ASCII} NOT NULL, asked BIGINT NOT NULL, expires_ms BIGINT NOT NULL, participants TEXT ${ASCII}, result MEDIUMTEXT ${ASCII}, KEY expiry (expires_ms)) ENGINE=InnoDB`,
  ]
}

/** See `KeyStore.reserve`. A new key reads nothing, so InnoDB takes neither a gap lock nor the callback's snapshot. */
export async function reserveKey(
  held: MysqlPooledSession<unknown>,
  server: KeyServer,
  table: string,
  row: KeyRow,
): Promise<Reservation> {
  const upsert = `INSERT INTO ${table} (${COLUMNS}) VALUES (${valuesOf(row)}) ON DUPLICATE KEY UPDATE asked = asked + 1`
  try {
    const answer = server.isMariadb
      ? await held.run(`${WITHOUT_WAITING} ${upsert}`, asItIs)
      : (await runTogether(held, server, [SHORTEN_WAIT, upsert, RESTORE_WAIT]))[1]
    // An update counts as two rows.
    if (Number((answer as { readonly affectedRows: unknown }).affectedRows) === 1) return 'reserved'
  } catch (error) {
    if (!server.isMariadb) held.beforeRelease(RESTORE_WAIT)
    if (CONFLICTS.has(errnoOf(error))) return 'busy'
    throw error
  }
  const [found] = await held.run(
    `SELECT version, fingerprint, txid, participants, result FROM ${table} WHERE id = '${row.id}' LIMIT 1`,
  )
  return found === undefined ? 'busy' : reservationOf(found, row.txid)
}

/** XA refuses every statement that would end the branch, so the result can't commit by itself. */
export function resultStatement(table: string, row: CompleteKeyRow): string {
  const merges = Object.entries({ expires_ms: 'GREATEST', participants: 'COALESCE', result: 'COALESCE' })
  const assignments = merges.map(([column, merge]) => `${column} = ${merge}(${column}, VALUES(${column}))`)
  return `INSERT INTO ${table} (${COLUMNS}, participants, result) VALUES (${valuesOf(row)}, '${row.others}', '${row.result}') ON DUPLICATE KEY UPDATE ${assignments.join(', ')}`
}

/**
 * Sends several statements, in one round trip if the connection allows it. After a failure the later ones may run or not.
 *
 * @returns the driver's results, except in MariaDB @throws the first error, when no statement runs any more
 */
export async function runTogether(
  held: MysqlPooledSession<unknown>,
  { isMariadb }: KeyServer,
  statements: readonly string[],
): Promise<readonly unknown[]> {
  if (held.allowsMultipleStatements || isMariadb)
    return (await held.run(asOneString(held, statements), asItIs)) as readonly unknown[]
  const answers = statements.map((statement) => held.run(statement, asItIs))
  await Promise.allSettled(answers)
  return Promise.all(answers)
}

/** A string that stops at its first error. Only MariaDB has one that needs no `multipleStatements`. */
export function asOneString(held: MysqlPooledSession<unknown>, statements: readonly string[]): string {
  const text = statements.join('; ')
  return held.allowsMultipleStatements ? text : `BEGIN NOT ATOMIC ${text}; END`
}

function valuesOf({ id, fingerprint, txid, keepMs }: KeyRow): string {
  return `'${id}', ${KEY_VERSION}, '${fingerprint}', '${txid}', 0, ${nowOf('mysql')} + ${keepMs}`
}

function asItIs(result: unknown): unknown {
  return result
}
