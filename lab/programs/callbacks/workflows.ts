// Work that counts as done must have run. So each row is recorded before its callback is called, and gets the reply of the whole call.
import type { Saga } from '../../../src/exports/saga.ts'
import { untilEnd } from '../failed-work.ts'
import type { Context, Interpreter } from '../interpreter.ts'
import { SIDES, type Side } from '../program.ts'
import { PlannedError, permitAbort, type Reply, replied } from '../trace.ts'
import { failBeforeResponse } from './late-response.ts'
import { lazily, refusesLazyResult } from './lazy-results.ts'
import type { Lazy, LazyForm, Step } from './operations.ts'

type Work = () => Promise<unknown>

const DONE: Reply = { state: 'done' }
const FAILED: Reply = { state: 'failed' }

export async function lazy(
  interpreter: Interpreter,
  { side, returnedBy, form }: Lazy,
  context: Context,
): Promise<void> {
  const { inboxes, workers, warnedAbout } = interpreter.app
  const plan = (reply: Reply): Work => planWrites(interpreter, [side], reply, context)
  if (returnedBy === 'publish') return replied((reply) => workers.publish(lazyAtFirst(form, plan(reply))))
  if (returnedBy === 'once') {
    permitAbort(context)
    const once = (reply: Reply) => inboxes[side]!.once(crypto.randomUUID(), lazyAtFirst(form, plan(reply)))
    return replied(once).catch((error) => (refusesLazyResult(error) ? undefined : Promise.reject(error)))
  }
  // Only the log reports the failure of a hook.
  const reply: Reply = { state: 'pending' }
  const tx = context.tx!
  tx.afterCommit(lazyAtFirst(form, plan(reply)))
  void interpreter.track(
    untilEnd(interpreter).then(() => {
      reply.state = warnedAbout.has(tx.txid) ? 'failed' : 'done'
    }),
  )
}

export async function step(interpreter: Interpreter, operation: Step): Promise<void> {
  const { side, method, end, mishap, form } = operation
  const { databases, workers, currentTransaction } = interpreter.app
  // A call has no transaction that would make two writes atomic.
  const sides = method === 'call' ? [side] : SIDES
  // After an escape or a success without a report, the saga must neither retry nor compensate.
  const mustStop = mishap === 'escape' || mishap === 'unjoined' || mishap === 'late-response'
  const plan = (isDue: boolean): Work => planWrites(interpreter, sides, isDue && !mustStop ? DONE : FAILED, {})
  const lazyIf = (when: Step['mishap'], work: Work) => (mishap === when ? lazyAtFirst(form, work) : work)
  const fail = async (): Promise<never> => {
    if (method !== 'call') await plan(false)()
    throw new PlannedError()
  }
  const escapeTransaction = async (): Promise<unknown> => {
    const { resource, ofConnection } = databases[side]
    return ofConnection(await currentTransaction()!.enlist(resource)).opaque!('commit')
  }
  const unjoined = (): Promise<void> => currentTransaction()!.call(() => {})
  const late = (): Promise<never> => failBeforeResponse(currentTransaction()!, new PlannedError())
  const first = { error: fail, escape: escapeTransaction, unjoined, 'late-response': late }[mishap as string]
  const work = first === undefined ? lazyIf('lazy-work', plan(true)) : atFirst(first, plan(true))
  const compensate = lazyIf('lazy-follow-up', plan(end === 'refuse'))
  const confirm = lazyIf('lazy-follow-up', plan(end === 'return' && method === 'tcc'))
  const script = async (saga: Saga, refusal: Error): Promise<void> => {
    if (method === 'tcc') await saga.tcc('write', { try: work, confirm, cancel: compensate })
    else await saga[method]('write', work, { compensate })
    if (end === 'refuse') throw refusal
  }
  const lazyScript = (saga: Saga, refusal: Error): unknown => lazily(form, () => script(saga, refusal))
  const run = await workers.sagaRunner()
  const expected = mustStop ? 'SAGA_STUCK' : end === 'refuse' && 'SAGA_COMPENSATED'
  await run(mishap === 'lazy-saga' ? atFirst(lazyScript, script) : script).catch(
    (error) => error.code === expected || Promise.reject(error),
  )
}

/** Records a row for each of `sides`. @returns a function that inserts them */
export function planWrites(interpreter: Interpreter, sides: readonly Side[], reply: Reply, context: Context): Work {
  const rows = sides.map((side) => [side, interpreter.newRow(side, reply, context)] as const)
  return async () => {
    for (const [side, row] of rows) await interpreter.app.databases[side].pool.insert(row, 'query')
  }
}

function lazyAtFirst(form: LazyForm, work: Work): () => unknown {
  return atFirst(() => lazily(form, work), work)
}

function atFirst<Args extends unknown[]>(
  first: (...args: Args) => unknown,
  later: (...args: Args) => unknown,
): (...args: Args) => unknown {
  let calls = 0
  return (...args) => (calls++ === 0 ? first : later)(...args)
}
