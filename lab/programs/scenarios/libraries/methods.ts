// Methods of NestJS with `@GlobalTransaction()`.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { planWrites } from '../../callbacks/workflows.ts'
import type { Context, Interpreter } from '../../interpreter.ts'
import { describeError, isRefusal, permitAbort } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { fail, ignorePlanned, write } from './calls.ts'

/** The ORM begins a transaction beside a nested method, and still works in it when the method returns. */
async function beside(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, nestedMethod } = interpreter.app
  const { orm, pool } = databases[SIDE]
  const [written, begun] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const method = nestedMethod(async () => {
    await write(interpreter, pool, context)
    written.resolve()
    await begun.promise
  })
  await Promise.race([written.promise, method])
  const transaction = orm.transaction!(async (client) => {
    await write(interpreter, client, context)
    begun.resolve()
    await nextTurn()
    await write(interpreter, client, context)
  })
  await Promise.all([method, Promise.resolve(transaction).finally(begun.resolve)])
}

/** A nested method registers a hook in a transaction that had to wait for its turn, and then fails. */
async function hookInside(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, nestedMethod } = interpreter.app
  const hook = planWrites(interpreter, [SIDE], { state: 'failed' }, context)
  await nestedMethod(async () => {
    const connection = await databases[SIDE].borrow()
    try {
      await Promise.all([connection.sql('select 1'), connection.sql('begin')])
      context.tx!.afterCommit(hook)
      await connection.sql('commit')
    } finally {
      connection.release()
    }
    fail()
  }).catch(ignorePlanned)
}

/** The ORM's transaction registers a hook, and survives the failure of a nested method. */
async function hookAround(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, nestedMethod } = interpreter.app
  const hook = planWrites(interpreter, [SIDE], { state: 'done' }, context)
  await databases[SIDE].orm.transaction!(async () => {
    context.tx!.afterCommit(hook)
    await nestedMethod(async () => fail()).catch(ignorePlanned)
  })
}

/** Parallel code releases an earlier savepoint, and with it that of a nested method. The error must name this mistake. */
async function lostSavepoint(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, nestedMethod } = interpreter.app
  const { pool } = databases[SIDE]
  permitAbort(context)
  await pool.sql('savepoint earlier')
  const begun = Promise.withResolvers<void>()
  const released = begun.promise.then(() => pool.sql('release savepoint earlier'))
  context.attempt!.mustAbort ??= 'the loss of the savepoint of a nested method'
  await nestedMethod(async () => {
    begun.resolve()
    await released
  }).catch((error) => {
    interpreter.expect(isRefusal(error), 'wrong-answer', `parallel work was reported as ${describeError(error)}`)
    throw error
  })
}

async function observable(interpreter: Interpreter): Promise<void> {
  const [invoke, { of }] = await Promise.all([interpreter.app.nest(), import('rxjs')])
  const returned = invoke({ by: 'decorator', propagation: 'required' }, () => of('booked'))
  await expectRefusal(interpreter, returned)
}

/** The application has created the object itself, so it has no Concordat. */
async function uninjected(interpreter: Interpreter): Promise<void> {
  const method = await decorate(interpreter, async () => {})
  await expectRefusal(interpreter, method())
}

function expectRefusal(interpreter: Interpreter, call: Promise<unknown>): Promise<void> {
  return call.then(
    () => interpreter.expect(false, 'wrong-answer', 'the method was not refused'),
    (error) => (isRefusal(error) ? undefined : Promise.reject(error)),
  )
}

/** A method with the default propagation, of an object that NestJS did not create. */
async function decorate({ app }: Interpreter, value: () => Promise<unknown>): Promise<() => Promise<unknown>> {
  const { GlobalTransaction } = await app.load('nestjs')
  const descriptor = { value }
  GlobalTransaction()(class Unmanaged {}.prototype, 'work', descriptor)
  return () => descriptor.value()
}

export const NESTED_METHOD = {
  beside,
  'hook-inside': hookInside,
  'hook-around': hookAround,
  'lost-savepoint': lostSavepoint,
}
export const MISUSED_METHOD = { observable, uninjected }
