// Transactions that read through a function that notifies, beside a second branch in the same database.
import { once } from 'node:events'
import type { Concordat, Transaction } from '../../../src/exports/concordat.ts'
import { SECRET, startCoordinator } from '../coordinator.ts'
import type { Interpreter } from '../interpreter.ts'
import type { Untyped } from '../stacks/client.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

interface Setting {
  /** Runs a transaction that announces `payload`, and sends `sql` in its other branch. */
  readonly run: (payload: string, sql: string) => Promise<unknown>
  /** A client of `pg` that listens for the notifications. */
  readonly listener: Untyped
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
    const options = { coordinators: address, logger, secret: SECRET }
    const { joining } = await load('joining')
    const services = await Promise.all(
      resources.map((resource) => joining({ ...options, cluster, resources: [resource] })),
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
    await use(interpreter, { run, listener })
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

/** A joined call cannot wait for the decision, so a notification fails it. */
async function abortBoth(interpreter: Interpreter, { run, listener }: Setting): Promise<void> {
  const first = once(listener, 'notification')
  await run('aborted', 'notify other').catch(() => {})
  const reason = await run('refused', 'select').catch((error: Untyped) => error.reason)
  await listener.query("notify news, 'last'")
  const [{ payload }] = await first
  interpreter.expect(reason === 'votedAbort', 'wrong-answer', 'a call that has notified did not vote to abort')
  interpreter.expect(payload === 'last', 'wrong-answer', 'an aborted transaction has notified')
}

export const NOTIFICATION = {
  direct: inSetting(false, abortFirst),
  joined: inSetting(true, abortBoth),
}
