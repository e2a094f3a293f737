// Transactions that read through a function that notifies, beside a second branch in the same database.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Clock, systemClock } from '../../../src/base/index.ts'
import type { Concordat, Transaction } from '../../../src/exports/concordat.ts'
import { startCoordinator } from '../coordinator.ts'
import type { Interpreter } from '../interpreter.ts'
import type { Untyped } from '../stacks/client.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

interface Setting {
  /** Runs a transaction that announces `payload`, and sends `sql` in its other branch. */
  readonly run: (payload: string, sql: string) => Promise<unknown>
  /** A client of `pg` that listens for the notifications. */
  readonly listener: Untyped
  readonly readerPool: Untyped
  /** Lets the deadlines of the joined calls pass. */
  readonly expire: () => void
  /** Closes the service that reads. */
  readonly close: () => Promise<void>
}

const NAMES = ['reader', 'other']
const TIMEOUT_MS = 50_000

function inSetting(isJoined: boolean, use: (interpreter: Interpreter, setting: Setting) => Promise<void>): Perform {
  return async (interpreter) => {
    const { load, logger, environment } = interpreter.app
    const url = environment.urls[SIDE]
    const [{ Pool, Client }, { postgres }] = [(await import('pg')).default, await load('postgres')]
    const pools = NAMES.map(() => new Pool({ connectionString: url }))
    const resources = NAMES.map((name, index) => postgres(pools[index], { name }))
    const { address, cluster, stop } = await startCoordinator(load, {
      resources: NAMES.map((name) => ({ name, kind: 'postgres', url })),
    })
    const options = { coordinators: address, logger }
    const deadlines: (() => void)[] = []
    const after: Clock['after'] = (ms, task) => {
      if (ms > TIMEOUT_MS / 2) deadlines.push(task)
      return systemClock.after(ms, task)
    }
    const { joining } = await load('joining')
    const services = await Promise.all(
      resources.map((resource) =>
        joining(
          { ...options, cluster, resources: [resource], closeTimeoutMs: 50 },
          { clock: { ...systemClock, after } },
        ),
      ),
    )
    const concordat: Concordat = new (await load('concordat')).Concordat({ ...options, timeoutMs: TIMEOUT_MS })
    const listener = new Client({ connectionString: url })
    await listener.connect()
    await listener.query('listen news')

    const query = (tx: Transaction, index: number, sql: string, values?: string[]): unknown => {
      const work = (): unknown => resources[index].query(sql, values)
      if (!isJoined) return work()
      return tx.call(async ({ ticket, report }) => report((await services[index].run(ticket, work)).report))
    }
    const run: Setting['run'] = (payload, sql) =>
      concordat.transaction({ attempts: 1 }, async (tx) => {
        await query(tx, 0, 'select announce($1)', [payload])
        await query(tx, 1, sql)
      })
    const expire = (): void => {
      for (const task of deadlines.splice(0)) task()
    }
    await use(interpreter, { run, listener, readerPool: pools[0], expire, close: () => services[0].close() })
    await concordat.close()
    await Promise.all(services.map((service) => service.close()))
    await Promise.all([stop(), listener.end(), ...pools.map((pool) => pool.end())])
  }
}

/** A branch that has sent NOTIFY cannot be prepared, so the first transaction aborts. */
async function abortFirst(interpreter: Interpreter, { run, listener }: Setting): Promise<void> {
  const first = once(listener, 'notification')
  await run('aborted', 'notify other').catch(() => {})
  await run('committed', 'select')
  const [{ payload }] = await first
  interpreter.expect(payload === 'committed', 'wrong-answer', 'an aborted transaction has notified')
}

/** The other branch cannot vote while a rival has its key. The reader's connection must not wait for that beyond `end`. */
async function outlast(interpreter: Interpreter, setting: Setting, end: 'expire' | 'close'): Promise<void> {
  const { run, listener, readerPool } = setting
  await listener.query('create table if not exists gates (id int unique initially deferred)')
  await listener.query('delete from gates')
  await listener.query('begin; insert into gates values (1)')
  const running = run('late', 'insert into gates values (1)').catch(() => {})
  while ((await listener.query('select from pg_locks where not granted')).rowCount === 0) await sleep(5)
  // The reader votes meanwhile. If it is slower, it is rolled back as an open branch.
  await sleep(100)
  await setting[end]()
  const dueMs = performance.now() + interpreter.app.environment.patienceMs / 2
  while (readerPool.idleCount === 0 && performance.now() < dueMs) await sleep(5)
  interpreter.expect(readerPool.idleCount > 0, 'wrong-answer', `a reader keeps its connection after ${end}()`)
  await listener.query('rollback')
  await running
}

export const NOTIFICATION = {
  direct: inSetting(false, abortFirst),
  joined: inSetting(true, abortFirst),
  deadline: inSetting(true, (interpreter, setting) => outlast(interpreter, setting, 'expire')),
  close: inSetting(true, (interpreter, setting) => outlast(interpreter, setting, 'close')),
}
