import { requireMethod } from './require-method.ts'

/** The part of the result of `postgres(pool)` that is used. The pool must be one of `pg`. */
export interface PgBossDatabase {
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>
}

/** The option `db` of pg-boss. */
export interface PgBossOptions {
  readonly db: { executeSql(text: string, values?: unknown[]): Promise<{ rows: unknown[] }> }
}

/**
 * Returns the options with which pg-boss works in the current transaction, so that a job exists if and only if that commits. Leave its
 * option `notify` off: PostgreSQL cannot prepare a transaction that has sent a notification.
 *
 * @throws InvalidOptionsError
 * @example
 * import { pgBossIn } from 'concordat/brokers'
 *
 * declare const boss: { send(queue: string, data: object, options: object): Promise<unknown> }
 * await concordat.transaction(() => boss.send('invoices', { trip: 7 }, pgBossIn(flights)))
 */
export function pgBossIn(database: PgBossDatabase): PgBossOptions {
  requireMethod(database, 'query', 'database', 'the result of postgres(pool), with a pool of pg')
  return { db: { executeSql: (text, values) => database.query(text, values) } }
}
