import { type LockWait, sessionNumbers } from '../../sql/index.ts'
import { isMariadb } from '../setup-check.ts'
import type { Run } from '../shapes.ts'
import { MARIADB_WAITS, mariadbWaitsIn } from './mariadb-lock-waits.ts'
import { metadataLockWaits } from './metadata-lock-waits.ts'

/** A wait appears just before InnoDB records its start time, and can't be identified until then. */
const MYSQL = `SELECT r.trx_mysql_thread_id AS session, b.trx_mysql_thread_id AS blocker,
  CONCAT_WS('/', r.trx_id, r.trx_wait_started, w.REQUESTING_ENGINE_LOCK_ID) AS wait
  FROM performance_schema.data_lock_waits w
  JOIN information_schema.innodb_trx r ON r.trx_id = w.REQUESTING_ENGINE_TRANSACTION_ID
  JOIN information_schema.innodb_trx b ON b.trx_id = w.BLOCKING_ENGINE_TRANSACTION_ID
  WHERE r.trx_wait_started IS NOT NULL`

/**
 * Which connections wait for a lock, and for which other connections. Includes all connections, because a foreign
 * one may be between two of ours. Needs PROCESS.
 *
 * MariaDB's waits for metadata locks are missing: it shows their holders only with an optional plug-in or instrument.
 */
export async function mysqlLockWaits(run: Run, sessions: readonly string[]): Promise<readonly LockWait[]> {
  return sessionNumbers(sessions).length === 0 ? [] : allMysqlWaits(run, await isMariadb(run))
}

export async function allMysqlWaits(run: Run, onMariadb: boolean): Promise<readonly LockWait[]> {
  if (onMariadb) return mariadbWaitsIn(await run(MARIADB_WAITS))
  const found = new Map<string, { session: string; wait: string; blockers: Set<string>; isForPrepared?: true }>()
  for (const row of await run(MYSQL)) {
    const [session, blocker, wait] = [row.session, row.blocker, row.wait].map(String) as [string, string, string]
    const known = found.getOrInsert(session, { session, wait, blockers: new Set() })
    // 0 is a prepared branch whose session has ended.
    if (blocker === '0') known.isForPrepared = true
    else known.blockers.add(blocker)
  }
  const forRows = [...found.values()].map((each) => ({ ...each, blockers: [...each.blockers] }))
  return [...forRows, ...(await metadataLockWaits(run)).filter(({ session }) => !found.has(session))]
}

/**
 * Cancels the statement, unless its wait is over. On MariaDB it is killed by query id, because the list of waits may be
 * 100 ms old. MySQL has no such id. See `LockWaitSource.cancel`.
 */
export async function cancelMysqlWait(run: Run, { session, wait }: LockWait): Promise<boolean> {
  const [id] = sessionNumbers([session])
  if (id === undefined) return false
  const onMariadb = await isMariadb(run)
  const statement = onMariadb ? await statementOf(run, id) : undefined
  const still = await mysqlLockWaits(run, [session])
  if (!still.some((each) => each.session === session && each.wait === wait)) return false
  if (!onMariadb) await run(`KILL QUERY ${id}`)
  else if (statement === undefined) return false
  else await run(`KILL QUERY ID ${statement}`)
  return true
}

/** Read before the wait is checked again, so it is the id of the waiting statement, or of one that has ended. */
async function statementOf(run: Run, id: number): Promise<number | undefined> {
  const rows = await run(`SELECT query_id AS statement FROM information_schema.processlist WHERE id = ${id}`)
  const statement = Number(rows[0]?.statement)
  return Number.isSafeInteger(statement) ? statement : undefined
}
