import { detached, refuse, type TransactionTracker, warnOfAbandonedWork } from '../../sql/index.ts'
import type { PostgresResult, Run } from '../driver.ts'
import { sqlStateOf } from '../errors.ts'
import type { JsFunction } from './shapes.ts'

/** The driver does not report the server's transaction status. This is true if the present message began the transaction. */
const IS_NEW = 'transaction_timestamp() = statement_timestamp()'

const ABANDONED = 'concordat: abandoned transaction'

/** Fails in an older transaction, so the server refuses whatever follows. */
const GUARD = `SELECT WHERE (CASE WHEN ${IS_NEW} THEN 'f' ELSE '${ABANDONED}' END)::bool`

/**
 * Runs the first string of a session. P10: it must neither join nor commit what an earlier user has left open. The check shares the
 * string's round trip.
 */
export function runFirst(run: Run, sql: string): Promise<PostgresResult> {
  // COMMIT PREPARED can't share a string.
  if (!sql.startsWith('BEGIN')) return behindGuard(run, () => run(sql))
  // The guard takes a snapshot, so its own transaction must end first.
  return repeatIfAbandoned(run, run(`${GUARD}; BEGIN; END; ${sql}`), () => run(sql))
}

/** The same for a statement in a message of its own. If the guard fails in a transaction, the statement fails too. */
export function behindGuard<T>(run: Run, send: () => Promise<T>): Promise<T> {
  run(GUARD).catch(() => {})
  return repeatIfAbandoned(run, send(), send)
}

async function repeatIfAbandoned<T>(run: Run, guarded: Promise<T>, send: () => Promise<T>): Promise<T> {
  try {
    return await guarded
  } catch (error) {
    const state = sqlStateOf(error)
    if (state !== '25P02' && !(state === '22P02' && (error as Error).message.includes(ABANDONED))) throw error
  }
  warnOfAbandonedWork()
  await run('ROLLBACK')
  return send()
}

/**
 * With `max: 1`, the driver permits a BEGIN on the pool itself. Nothing shows whether that transaction is abandoned, and after a rollback
 * the rest of it would commit without its beginning. So Concordat leaves it alone.
 *
 * @throws UnsafeCallError if the server confirms that it is open
 */
export async function assertNoPoolTransaction(pool: JsFunction, tracker: TransactionTracker): Promise<void> {
  const { ended } = tracker
  const isOpen = await detached(() =>
    pool.unsafe(`SELECT WHERE ${IS_NEW}`).then(
      (result) => (result as { readonly count: number }).count === 0,
      (error: unknown) => sqlStateOf(error) === '25P02' || Promise.reject(error),
    ),
  )
  if (!isOpen && tracker.ended === ended) tracker.end()
  if (tracker.isOpen === true)
    throw refuse(
      'the only connection of this postgres.js pool is in a transaction that began with sql`BEGIN`; end that first, or use sql.begin()',
    )
}
