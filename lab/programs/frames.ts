import type { Transaction } from '../../src/exports/concordat.ts'
import type { Application } from './application.ts'
import type { Handle, Interpreter } from './interpreter.ts'
import { makeInAdvance } from './mistakes.ts'
import { outcomeOf } from './oracle.ts'
import { type Body, type Frame, flatten, type Program, type Setup, type Side } from './program.ts'
import type { Connection } from './stacks/client.ts'
import { type Attempt, isRefusal, PlannedError, replied } from './trace.ts'

/** Runs a program in its frame. The result is in the interpreter's trace. */
export async function runProgram(app: Application, interpreter: Interpreter, program: Program): Promise<void> {
  const { frame, attempts, fault, body } = program
  const { trace } = interpreter
  const finish = async (work: Promise<void>): Promise<void> => {
    trace.end = await work.then(
      () => ({ kind: 'returned' as const }),
      (error: unknown) => ({ kind: 'threw' as const, error }),
    )
    await interpreter.drain()
  }
  const txids = new Map<Attempt, string>()
  const transact = (earlier?: Handle): Promise<void> => {
    const premade = makeInAdvance(interpreter, body)
    return finish(
      app.concordat.transaction({ attempts }, (tx) => {
        const attempt: Attempt = {
          mayAbort: frame.kind === 'abandoned' || frame.kind === 'crowded' || mayRaceToBegin(app.setup, body),
          mustAbort: undefined,
          lateEscapes: new Map(),
        }
        trace.attempts.push(attempt)
        txids.set(attempt, tx.txid)
        // An abort ends `transaction()` while the callback still runs.
        const work = interpreter.run(body, { tx, attempt, earlier, premade })
        return interpreter.track(
          frame.kind === 'crowded' ? work.then(() => crowd(app, interpreter, tx, frame.side)) : work,
        )
      }),
    )
  }
  if (fault !== undefined) app.proxies[fault.side].arm(interpreter.tag, fault)
  if (frame.kind === 'request') await finish(interpreter.run(body, {}))
  else if (frame.kind === 'outside') await app.outside(() => transact())
  else if (frame.kind === 'around') await around(app, frame, transact)
  else if (frame.kind === 'abandoned') await afterAbandoning(app, interpreter, frame, transact)
  else await transact()
  if (program.hazards.includes('inquiry') || ['unknown', 'escaped'].includes(outcomeOf(program, trace))) {
    // The proxy may drop this connection too.
    const unlessDropped = (error: unknown) => (app.setup.hasProxy ? 'unknown' : Promise.reject(error))
    for (const [attempt, txid] of txids) attempt.answer = await app.concordat.outcome(txid).catch(unlessDropped)
  }
  trace.isFinished = true
}

/** A documented limit: without the driver's internals, parallel first operations abort a transaction of MongoDB. */
function mayRaceToBegin({ cell }: Setup, body: Body): boolean {
  if (cell.server !== 'mongodb' || cell.internals === 'on') return false
  return flatten(body).some((each) => each.kind === 'parallel' || (each.kind === 'nested' && each.beside.length > 0))
}

/** Takes every connection of a pool, which succeeds only if none has leaked. */
export function borrowAll({ databases, setup }: Application, side: Side): Promise<Connection[]> {
  return Promise.all(Array.from({ length: setup.poolSize }, databases[side].borrow))
}

async function crowd(app: Application, interpreter: Interpreter, tx: Transaction, side: Side): Promise<void> {
  const { resource, ofConnection } = app.databases[side]
  const client = ofConnection(await tx.enlist(resource))
  const requests = app.outside(() => borrowAll(app, side))
  void interpreter.track(requests.then((connections) => connections.forEach(({ release }) => void release())))
  const isPostgres = app.setup.stacks[side].server === 'postgres'
  await client.sql(isPostgres ? 'select pg_terminate_backend(pg_backend_pid())' : 'kill connection_id()')
}

async function around(
  app: Application,
  { side, end }: Extract<Frame, { kind: 'around' }>,
  transact: (earlier: Handle) => Promise<void>,
): Promise<void> {
  try {
    await replied((scope) =>
      app.databases[side].orm.transaction!(async (client) => {
        await transact({ client, scopes: [scope] })
        if (end === 'throw') throw new PlannedError()
      }),
    )
  } catch (error) {
    // postgres.js fails a transaction with the error of any of its statements.
    if (!(error instanceof PlannedError || isRefusal(error))) throw error
  }
}

async function afterAbandoning(
  app: Application,
  interpreter: Interpreter,
  { side, by, sessions, nextUser }: Extract<Frame, { kind: 'abandoned' }>,
  transact: () => Promise<void>,
): Promise<void> {
  const sagaId = crypto.randomUUID()
  // The first saga creates the tables.
  if (nextUser === 'saga') await app.workers.beginSaga(crypto.randomUUID())
  for (const client of sessions === 'all' ? await borrowAll(app, side) : [await app.databases[side].borrow()]) {
    const neverCommitted: Handle = { client, scopes: [{ state: 'failed' }] }
    await client.sql(by)
    await interpreter.run([{ kind: 'write', side, via: 'borrowed', style: 'query' }], {
      nested: { [side]: neverCommitted },
    })
    client.release()
  }
  if (nextUser === 'saga') await app.workers.launchSaga(sagaId)
  if (nextUser === 'list') await app.outboxes[side]!.list().catch(() => {})
  if (nextUser === 'send')
    await app.outside(() => interpreter.run([{ kind: 'send', side, isLoose: false }], {})).catch(() => {})
  await transact()
  // Later programs must not inherit the sessions that Concordat did not happen to take.
  for (const client of await borrowAll(app, side)) {
    await client.sql(by === 'begin' ? 'rollback' : 'rollback; set autocommit = 1')
    client.release()
  }
  if (nextUser !== 'saga') return
  // The oracle reads no sagas, so this row stands for the one that was reported as begun.
  const row = interpreter.newRow(side, { state: 'done' }, {})
  if (!(await app.workers.beginSaga(sagaId))) await app.databases[side].pool.insert(row, 'query')
}
