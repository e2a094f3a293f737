import { type LockWait, sessionNumbers } from '../sql/index.ts'
import type { Run } from './driver.ts'
import { literal } from './driver.ts'

/**
 * Identifies a wait: the session's transaction (a virtual id is unique within one run of the server), the requested
 * lock, and the start time (`waitstart` came with version 14). Every user may read pg_locks, so this needs no
 * privilege.
 */
const WAIT = `concat_ws('/', l.virtualtransaction, l.locktype, l.database, l.relation, l.page, l.tuple,
  l.virtualxid, l.transactionid, l.classid, l.objid, l.objsubid, to_jsonb(l) ->> 'waitstart')`

/**
 * Which backends wait, and for which others. Includes all backends, because a foreign one may be between two of ours.
 * Each is queried once. A recursive query would ask for those at the front of a long queue again and again: 49 ms for
 * 100 that wait for one row, instead of 2 ms. In `pg_blocking_pids` 0 is a prepared transaction.
 */
const WAITS = `SELECT l.pid::text AS session, ${WAIT} AS wait, array_to_string(pg_blocking_pids(l.pid), ',') AS blockers
  FROM pg_locks l WHERE NOT l.granted`

export async function postgresLockWaits(run: Run, sessions: readonly string[]): Promise<readonly LockWait[]> {
  return sessionNumbers(sessions).length === 0 ? [] : allPostgresWaits(run)
}

export async function allPostgresWaits(run: Run): Promise<readonly LockWait[]> {
  const { rows } = await run(WAITS)
  return rows.map(({ session, wait, blockers }) => {
    const pids = new Set(String(blockers).split(','))
    return {
      session: String(session),
      wait: String(wait),
      blockers: [...pids].filter((pid) => pid !== '' && pid !== '0'),
      ...(pids.has('0') && { isForPrepared: true }),
    }
  })
}

/**
 * Cancels the statement, unless its wait is over. The server checks and cancels in one statement; but between the two a
 * lock may be granted, and on a busy machine the session may have begun other work by then. See
 * `LockWaitSource.cancel`.
 */
export async function cancelPostgresWait(run: Run, { session, wait }: LockWait): Promise<boolean> {
  const [pid] = sessionNumbers([session])
  if (pid === undefined) return false
  const { rows } = await run(
    `SELECT pg_cancel_backend(l.pid) AS cancelled FROM pg_locks l
      WHERE NOT l.granted AND l.pid = ${pid} AND ${WAIT} = ${literal(wait)}`,
  )
  return rows.length > 0
}
