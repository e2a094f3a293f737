// A transaction aborts while the server runs one of its statements. Closing the session does not stop that statement.
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Untyped } from '../../stacks/client.ts'
import { PlannedError } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { withConcordat } from '../parts.ts'
import type { Perform } from '../performers.ts'
import { inBranch } from './branch.ts'
import { LOCK_ONE } from './streams.ts'

/** Less than the 60 s after which MongoDB ends any transaction. */
const QUERY_MS_MAX = 40_000

export const ABANDONED_STATEMENTS = {
  /** The statement waits for a rival's lock. The rival keeps that until another request has got the transaction's own lock. */
  lock: inBranch(async (_, interpreter) => {
    const { databases, outside } = interpreter.app
    const { pool, borrow } = databases[SIDE]
    const contested = interpreter.newRow(SIDE, { state: 'failed' }, {})
    await pool.sql(LOCK_ONE)
    const rival = await outside(borrow)
    await outside(() => rival.sql('begin').then(() => rival.insert(contested, 'query')))
    const unlock = (): Promise<unknown> => outside(async () => rival.sql('rollback')).finally(rival.release)
    void interpreter.track(Promise.resolve(pool.insert(contested, 'query')).then(() => {}))
    void interpreter.track(outside(async () => void (await pool.sql(LOCK_ONE))).finally(unlock))
    await nextTurn()
    throw new PlannedError()
  }),
}

/** A query of MongoDB would run until its own limit. */
function abandonOperation(maxPoolSize: number): Perform {
  return async (interpreter) => {
    const { app, tag } = interpreter
    const { urls, patienceMs } = app.environment
    const { MongoClient } = await import('mongodb')
    const [client, observer] = [
      new MongoClient(urls[SIDE], { maxPoolSize, monitorCommands: true }),
      new MongoClient(urls[SIDE]),
    ]
    const database = (await app.load('mongodb')).mongodb(client, { name: SIDE })
    const bookings: Untyped = client.db().collection('bookings')
    const isRunning = async (): Promise<boolean> =>
      (await observer.db('admin').command({ currentOp: 1, 'command.comment': tag })).inprog.length > 0
    const maxTimeMS = Math.min(Math.round(0.6 * patienceMs), QUERY_MS_MAX)
    let hasEnded = false
    const find = async (options: object): Promise<void> => {
      const limitMs = performance.now() + maxTimeMS
      const filter = { $where: `sleep(${patienceMs})` }
      await bookings.findOne(filter, { ...options, comment: tag, maxTimeMS }).catch(() => {})
      hasEnded = true
      interpreter.expect(performance.now() < limitMs, 'wrong-answer', 'a query has outlived its transaction')
    }
    const work = async (): Promise<never> => {
      const options = await database.sessionOptions()
      const { id, who } = interpreter.newRow(SIDE, { state: 'failed' }, {})
      await bookings.insertOne({ _id: id, who }, options)
      void interpreter.track(find(options))
      while (!hasEnded && !(await app.outside(isRunning))) await sleep(5)
      throw new PlannedError()
    }
    try {
      await withConcordat(app, { decideIn: database }, (concordat) =>
        concordat.transaction(work).finally(() => interpreter.drain()),
      )
    } finally {
      await Promise.all([client.close(), observer.close()])
    }
  }
}

export const ABANDONED_OPERATIONS = { 'free-pool': abandonOperation(10), 'full-pool': abandonOperation(1) }
