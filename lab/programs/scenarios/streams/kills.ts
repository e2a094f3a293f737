// KILL QUERY is slow, fails or misses its statement. Only a rollback may wait for it, and that must still report an escape.
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import { type ClusterId, makeGid, type Txid } from '../../../../src/base/index.ts'
import type { Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { SLOW } from '../../stacks/client.ts'
import { PlannedError } from '../../trace.ts'
import { type Replica, withReplica } from '../answers/replica.ts'
import { SIDE } from '../operations.ts'
import { escaping } from './rollbacks.ts'

/** Longer than an abort waits for a statement that it could not stop. */
const KILL_MS = 4_500
const KILL = 'KILL QUERY'
const TIMING_OUT = { sql: 'do sleep(1)', timeout: 50 }

type Scenario = (interpreter: Interpreter) => Promise<void>

const ignore = (): void => {}
const never = (): Promise<never> => new Promise(ignore)

function reset(socket: Socket): Promise<unknown> {
  return new Promise((resolve) => socket.destroy(new Error('reset')).once('close', resolve))
}

/** The callback throws while `sql` runs. */
function abandoning(interpreter: Interpreter, { concordat, databases }: Replica, sql: string): Promise<void> {
  const send = (text: string): Promise<unknown> => databases[SIDE].query(text)
  return escaping(interpreter, concordat, send, async () => {
    send(sql).catch(ignore)
    await nextTurn()
    throw new PlannedError()
  })
}

/** The statement gets its lock, and so ends by itself, when `fate` calls `unlock`. The KILL is never sent. */
function endingByItself(fate: (socket: Socket, unlock: () => Promise<unknown>) => Promise<unknown>): Scenario {
  return async (interpreter) => {
    const { app, tag } = interpreter
    const rival = await app.databases[SIDE].borrow()
    await rival.sql(`do get_lock('${tag}', 0)`)
    const delay = (socket: Socket): Promise<never> =>
      fate(socket, async () => rival.sql(`do release_lock('${tag}')`)).then(never)
    const use = (replica: Replica): Promise<void> =>
      abandoning(interpreter, replica, `do get_lock('${tag}', 600), release_lock('${tag}')`)
    await withReplica(app, { hold: { text: KILL, delay } }, use).finally(rival.release)
  }
}

function behindStream(interpreter: Interpreter): Promise<void> {
  return withReplica(interpreter.app, { hold: { text: KILL, delay: () => sleep(KILL_MS) } }, (replica) => {
    const database = replica.databases[SIDE]
    return escaping(
      interpreter,
      replica.concordat,
      (sql) => database.query(sql),
      async () => {
        const { connection } = await database.pool.getConnection()
        await once(connection.query(SLOW).stream().on('error', ignore), 'readable')
        throw new PlannedError()
      },
    )
  })
}

/** The statement reaches the server only after a KILL has found its session idle. */
function missed(interpreter: Interpreter): Promise<void> {
  const sql = 'do sleep(60)'
  return withReplica(interpreter.app, { hold: { text: sql, delay: () => sleep(KILL_MS) } }, (replica) =>
    abandoning(interpreter, replica, sql),
  )
}

/** KILL is held back until a statement has timed out, and the next one has failed. */
function afterTimeout(interpreter: Interpreter): Promise<void> {
  const failed = Promise.withResolvers<void>()
  return withReplica(interpreter.app, { hold: { text: KILL, delay: () => failed.promise } }, (replica) => {
    const { pool } = replica.databases[SIDE]
    return escaping(
      interpreter,
      replica.concordat,
      (sql) => pool.query(sql),
      async () => {
        await pool.query(TIMING_OUT).catch(ignore)
        await pool.query('select 1').finally(failed.resolve)
      },
    )
  })
}

/** Starts a service with a journal. `use` gets a call of it whose statement times out. @param timeoutMs that of the call's ticket */
async function withService(
  { app }: Interpreter,
  { pools }: Replica,
  timeoutMs: number,
  use: (call: () => Promise<unknown>) => Promise<unknown>,
): Promise<void> {
  const [name, cluster] = ['killing', 'scenarios' as ClusterId]
  const journal = (await app.load('participant')).mysqlJournal(pools[SIDE], {
    table: name,
    create: true,
    allowUnflushed: true,
  })
  const handlers = { prepare: ignore, commit: ignore, abort: ignore }
  const options = { name, cluster, journal, credentials: 'none', logger: app.logger, ...handlers }
  const service = await (await app.load('http')).httpParticipant(options)
  const call = async (): Promise<unknown> => {
    const gid = makeGid(cluster, await app.concordat.transaction(({ txid }) => txid as Txid), 1 as never)
    return service
      .work(`${gid};${name};${timeoutMs}`, (_: unknown, sql: Untyped) => sql.query(TIMING_OUT))
      .catch(ignore)
  }
  await use(call).finally(() => service.close())
}

/** A KILL that overtakes the rollback of a service's work would stop it, or the check for an escape. */
async function inService(interpreter: Interpreter): Promise<void> {
  const sent: string[] = []
  const delay = async (_: Socket, written: string): Promise<void> => {
    if (written.includes(KILL)) await sleep(1_500)
    sent.push(written)
  }
  await withReplica(interpreter.app, { hold: { text: /KILL QUERY|ROLLBACK/, delay } }, (replica) =>
    withService(interpreter, replica, 30_000, (call) => call()),
  )
  interpreter.expect(sent[0]!.includes(KILL), 'wrong-answer', 'a rollback was sent while a KILL was under way')
}

/** A service gives up on its first session while KILL QUERY is unanswered. The next KILL must not open a further connection. */
async function shared(interpreter: Interpreter): Promise<void> {
  const sockets = new Set<Socket>()
  const delay = (socket: Socket): Promise<never> => {
    sockets.add(socket)
    return never()
  }
  await withReplica(interpreter.app, { hold: { text: KILL, delay } }, (replica) =>
    withService(interpreter, replica, 1_000, async (call) => {
      await Promise.all([call(), sleep(KILL_MS)])
      await call()
    }),
  )
  interpreter.expect(sockets.size <= 1, 'wrong-answer', 'each KILL has its own connection')
}

export const SLOW_KILLS = {
  reset: endingByItself((socket, unlock) => reset(socket).then(unlock)),
  unanswered: endingByItself((_, unlock) => unlock()),
  stream: behindStream,
  missed,
  timeout: afterTimeout,
  service: inService,
  shared,
}
