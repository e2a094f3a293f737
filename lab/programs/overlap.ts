// A rollback that races with a loop of writes on the same connection, as `Promise.all` makes it.
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Context, Interpreter } from './interpreter.ts'
import type { Operation } from './program.ts'
import { bracket, type Client, type Work } from './stacks/client.ts'
import { PlannedError, permitAbort, type Reply, replied } from './trace.ts'

type Overlap = Extract<Operation, { kind: 'overlap' }>

export async function overlap(interpreter: Interpreter, operation: Overlap, context: Context): Promise<void> {
  const { side, via, form, failsAfter, loopWrites } = operation
  const root = interpreter.app.databases[side][via]
  const write = async (client: Client, count: number, scopes: readonly Reply[]): Promise<void> => {
    const inside = { ...context, nested: { [side]: { client, scopes } } }
    for (let index = 0; index < count; index++)
      await replied((reply) => client.insert(interpreter.newRow(side, reply, inside), 'query'))
  }
  const loop = (client: Client, ...scopes: Reply[]) => interpreter.track(write(client, loopWrites, scopes))
  const fail = (begin: (work: Work) => PromiseLike<unknown>, hasLoop: boolean): Promise<void> => {
    const planned = new PlannedError()
    let rest: Promise<void> | undefined
    const work: Work = async (client) => {
      if (hasLoop) rest = loop(client, { state: 'failed' })
      await write(client, failsAfter, [{ state: 'failed' }])
      await nextTurn()
      throw planned
    }
    return replied(() => begin(work))
      .catch((error) => (error === planned ? undefined : Promise.reject(error)))
      .finally(() => rest?.catch(() => {}))
  }
  permitAbort(context)
  if (form === 'late') return fail(root.transaction!, true)
  if (form === 'stale') {
    let stale: Client | undefined
    const keeping = (work: Work) =>
      root.transaction!((handle) => {
        stale = handle
        return work(handle)
      })
    await fail(keeping, false)
    return void (await root.transaction!(() => loop(stale!, { state: 'failed' }).catch(() => {})))
  }
  if (form === 'plain') return both(fail(inSql(root), false), loop(root))
  await root.transaction!((handle) => {
    const begin = handle.transaction ?? inSql(handle)
    if (form === 'late-savepoint') return fail(begin, true)
    return both(fail(begin, false), form === 'twins' ? replied(() => begin((inner) => loop(inner))) : loop(handle))
  })
}

function inSql(client: Client): (work: Work) => Promise<void> {
  return (work) => bracket(client, work, 'savepoint part', 'release savepoint part', 'rollback to savepoint part')
}

async function both(...parts: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(parts)
  await Promise.all(parts)
}
