// P10 for a method: its writes exist if and only if it has returned, and the transaction that it belongs to has committed.
import { setImmediate as nextTurn } from 'node:timers/promises'
import { catchFailure, doom, untilEnd } from '../failed-work.ts'
import type { Context, Interpreter } from '../interpreter.ts'
import type { Side } from '../program.ts'
import { causesOf, PlannedError, permitAbort, type Reply, replied } from '../trace.ts'
import { consume, lazily, refusesLazyResult } from './lazy-results.ts'
import { type Call, INDEPENDENT, JOINING, type LateCall, type Method, type Resave } from './operations.ts'

export async function call(interpreter: Interpreter, operation: Call, context: Context): Promise<void> {
  const { propagation, lazy, body, end } = operation
  const { currentTransaction, nest } = interpreter.app
  const invoke = await nest()
  const run = async (reply: Reply): Promise<void> => {
    const inside = contextOf(operation, reply, context)
    const work = async (): Promise<void> => {
      await interpreter.track(interpreter.run(body, { ...inside, tx: inside.tx ?? currentTransaction() }))
      if (end === 'throw') throw new PlannedError()
    }
    await (lazy === undefined ? invoke(operation, work) : invoke(operation, () => lazily(lazy, work)).then(consume))
  }
  await replied(run).catch((error) => {
    if (JOINING.includes(propagation)) permitAbort(context)
    if (!refusesLazyResult(error) && !causesOf(error).some((each) => each instanceof PlannedError)) throw error
  })
}

export async function lateCall(interpreter: Interpreter, operation: LateCall, context: Context): Promise<void> {
  const { side, when } = operation
  const { currentTransaction, nest } = interpreter.app
  const invoke = await nest()
  const start = (work: (inside: Context) => Promise<unknown>): Promise<void> =>
    replied((reply) => invoke(operation, () => work(contextOf(operation, reply, context))))
  permitAbort(context)
  if (when === 'unawaited') {
    return new Promise((resolve, reject) => {
      const work = async (inside: Context): Promise<void> => {
        await write(interpreter, side, inside)
        resolve()
        await untilEnd(interpreter)
        await write(interpreter, side, inside)
      }
      interpreter.track(start(work)).catch(reject)
    })
  }
  if (when === 'committing') await doom(interpreter, side)
  const handler = async (): Promise<void> => {
    if (when === 'failed') await untilEnd(interpreter)
    while (currentTransaction() !== undefined) await nextTurn()
    await start((inside) => write(interpreter, side, inside))
  }
  void interpreter.track(handler())
  if (when === 'failed') throw new PlannedError()
}

export async function resave(interpreter: Interpreter, { side }: Resave, context: Context): Promise<void> {
  const { databases, nestedMethod, setup } = interpreter.app
  // Its unit of work can't be restored.
  if (setup.stacks[side].orm === 'mikro-orm') permitAbort(context)
  await replied(async (reply) => {
    const object = databases[side].orm.newEntity!()
    object.set(interpreter.newRow(side, reply, context))
    await catchFailure(interpreter, nestedMethod, object.save, undefined)
    await object.save()
  })
}

/** @param reply how the method ends */
function contextOf({ propagation }: Method, reply: Reply, caller: Context): Context {
  if (INDEPENDENT.includes(propagation)) return { methods: propagation === 'requiresNew' ? [reply] : [] }
  return { ...caller, methods: [...(caller.methods ?? []), reply] }
}

function write(interpreter: Interpreter, side: Side, context: Context): Promise<void> {
  const { orm } = interpreter.app.databases[side]
  return replied((reply) => orm.insert(interpreter.newRow(side, reply, context), 'query'))
}
