// The bank's controls: the same transfers with the drivers alone.
import { setImmediate as nextTurn } from 'node:timers/promises'
import mysql2 from 'mysql2/promise'
import pg from 'pg'
import type { Transfer } from '../workloads/bank-model.ts'
import { planTransfer, statementsOf } from './transfers.ts'
import { note, order, sometimesThrow, work } from './worker.ts'

// The lock timeouts keep the clients going although abandoned branches lock some accounts forever.
const firstPool = new pg.Pool({ connectionString: order.urls[0], lock_timeout: 500 }).on('error', () => {})
firstPool.on('connect', (client) => client.on('error', () => {}))
const secondPool = mysql2.createPool(order.urls[1]!)
secondPool.pool.on('connection', (session) => session.query('SET innodb_lock_wait_timeout = 1', () => {}))

async function connect() {
  const first = await firstPool.connect()
  const second = await secondPool.getConnection().catch((error) => {
    first.release()
    throw error
  })
  /** A session is closed after an error, which rolls back whatever is not prepared. */
  const run = async (statements: readonly (readonly [database: 0 | 1, sql: string])[], after = () => {}) => {
    try {
      for (const [database, sql] of statements) await (database === 0 ? first.query(sql) : second.query(sql))
      after()
    } catch (error) {
      first.release(true)
      second.destroy()
      throw error
    }
  }
  const release = (): void => {
    first.release()
    second.release()
  }
  return { run, release }
}

const both = (first: string, second: string) => [[0, first] as const, [1, second] as const]
const writes = (transfer: Transfer) =>
  ([0, 1] as const).flatMap((database) => statementsOf(transfer, database).map((sql) => [database, sql] as const))

async function commitPlainly(transfer: Transfer): Promise<void> {
  const { run, release } = await connect()
  await run([...both('BEGIN', 'BEGIN'), ...writes(transfer)], sometimesThrow)
  await run(both('COMMIT', 'COMMIT'), release)
}

/** Answers when both branches are prepared, as if that were a decision. */
async function commitWithoutRecovery(transfer: Transfer): Promise<void> {
  const { run, release } = await connect()
  const id = `'${transfer.id}'`
  await run([...both('BEGIN', `XA START ${id}`), ...writes(transfer), [1, `XA END ${id}`]], sometimesThrow)
  await run(both(`PREPARE TRANSACTION ${id}`, `XA PREPARE ${id}`))
  nextTurn()
    .then(() => run(both(`COMMIT PREPARED ${id}`, `XA COMMIT ${id}`), release))
    .catch(() => {})
}

work({
  plan: planTransfer,
  perform(transfer, client) {
    if (order.variant === 'no recovery') return commitWithoutRecovery(transfer)
    note({ type: 'txid', client, txid: transfer.id })
    return commitPlainly(transfer)
  },
  // Plain commits leave no record, and this takes the lack of one for an abort.
  outcome: async () => 'aborted',
})
