// Each transaction reads through a function that notifies. The first also has a branch that cannot be prepared, so it aborts.
import { once } from 'node:events'
import type { Concordat, Transaction } from '../../../src/exports/concordat.ts'
import { startCoordinator } from '../coordinator.ts'
import type { Interpreter } from '../interpreter.ts'
import type { Untyped } from '../stacks/client.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

type Work = () => Promise<unknown>
/** Runs `work` in the transaction, directly or in a call of `joins`. */
type Place = (tx: Transaction, joins: Untyped, work: Work) => Promise<unknown>

const NAMES = ['reader', 'refuser']

async function announce(interpreter: Interpreter, place: Place): Promise<void> {
  const { load, logger, environment } = interpreter.app
  const url = environment.urls[SIDE]
  const [{ Pool, Client }, { postgres }] = [(await import('pg')).default, await load('postgres')]
  const pools = NAMES.map(() => new Pool({ connectionString: url }))
  const [reader, refuser] = NAMES.map((name, index) => postgres(pools[index], { name }))
  const { address, cluster, stop } = await startCoordinator(load, {
    resources: NAMES.map((name) => ({ name, kind: 'postgres', url })),
  })
  const joins = await (await load('joining')).joining({
    coordinators: address,
    cluster,
    resources: [reader, refuser],
    strict: true,
    logger,
  })
  const listener = new Client({ connectionString: url })
  await listener.connect()
  await listener.query('listen news')
  const first = once(listener, 'notification')

  const concordat: Concordat = new (await load('concordat')).Concordat({ coordinators: address, strict: true, logger })
  const run = (payload: string, other: string): Promise<unknown> =>
    concordat.transaction({ attempts: 1 }, async (tx) => {
      await place(tx, joins, () => reader.query('select announce($1)', [payload]))
      await place(tx, joins, () => refuser.query(other))
    })
  await run('aborted', 'notify other').catch(() => {})
  await run('committed', 'select')
  const [{ payload }] = await first
  interpreter.expect(payload === 'committed', 'wrong-answer', 'an aborted transaction has notified')
  await concordat.close()
  await joins.close()
  await Promise.all([stop(), listener.end(), ...pools.map((pool) => pool.end())])
}

export const NOTIFICATION: Readonly<Record<'direct' | 'joined', Perform>> = {
  direct: (interpreter) => announce(interpreter, (_tx, _joins, work) => work()),
  joined: (interpreter) =>
    announce(interpreter, (tx, joins, work) =>
      tx.call(async ({ ticket, report }) => report((await joins.run(ticket, work)).report)),
    ),
}
