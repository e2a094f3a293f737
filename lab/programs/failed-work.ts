// The operations in which a part of a program fails, and may leave something behind that a later commit could take along.
import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises'
import type { Transaction } from '../../src/exports/concordat.ts'
import { bookingSaga } from './callbacks/workers.ts'
import type { Context, Interpreter } from './interpreter.ts'
import type { Operation, Side } from './program.ts'
import { bracket, type Client, type Entity, type Row, type Untyped, type Work } from './stacks/client.ts'
import { isRefusal, PlannedError, permitAbort, type Reply, replied } from './trace.ts'

type Of<Kind> = Extract<Operation, { kind: Kind }>

const PRISMA_TRANSACTION_CLOSED = 'P2028'

/** The entity that each program keeps for its retry. */
const loadedEntities = new WeakMap<Interpreter, Entity>()

/** Runs a function in an async context that has never had a transaction. */
export const inOtherRequest: <T>(work: () => Promise<T>) => Promise<T> = AsyncLocalStorage.snapshot()

export function failWork(
  interpreter: Interpreter,
  operation: Of<
    | 'once'
    | 'method'
    | 'entity'
    | 'detached'
    | 'doomed'
    | 'missing'
    | 'unmarked'
    | 'unnoticed'
    | 'shadowed'
    | 'savepoint'
    | 'late-handle'
    | 'remembered'
  >,
  context: Context,
): Promise<unknown> {
  switch (operation.kind) {
    case 'once':
      return once(interpreter, operation, context)
    case 'method':
      return method(interpreter, operation, context)
    case 'entity':
      return entity(interpreter, operation, context)
    case 'detached':
      return detached(interpreter, operation)
    case 'doomed':
      return doomed(interpreter, operation, context)
    case 'missing':
      return missing(interpreter, operation.side, context)
    case 'unmarked':
      return unmarked(interpreter, operation, context)
    case 'unnoticed':
      return unnoticed(interpreter, operation.side, context)
    case 'savepoint':
      return savepoint(interpreter, operation, context)
    case 'late-handle':
      return lateHandle(interpreter, operation, context)
    case 'remembered':
      return remembered(interpreter, operation, context)
    case 'shadowed':
      return shadowed(interpreter, operation.side, context)
  }
}

async function once(interpreter: Interpreter, { side, rest }: Of<'once'>, context: Context): Promise<void> {
  const { databases, inboxes } = interpreter.app
  const write = (client: Client, to: Side) => client.insert(undoneRow(interpreter, to, context), 'query')
  const elsewhere = () => write(databases.b.orm, 'b')
  if (rest !== 'nothing') permitAbort(context)
  await databases[side].orm.transaction!((client) => {
    const writeInParallel = AsyncResource.bind(() =>
      replied((reply) => client.insert(interpreter.newRow(side, reply, context), 'query')),
    )
    const work = async (): Promise<void> => {
      await write(client, side)
      if (rest === 'parallel') await writeInParallel()
      if (rest === 'elsewhere') await elsewhere()
    }
    const late = { late: () => write(client, side), 'late-elsewhere': elsewhere }[rest as string]
    const run = (failing: () => Promise<never>) =>
      inboxes[side]!.once(interpreter.tag, failing, { transaction: client.handle })
    return interpreter.track(catchFailure(interpreter, run, work, late))
  })
}

async function method(interpreter: Interpreter, { side, rest }: Of<'method'>, context: Context): Promise<void> {
  const { databases, concordat, nestedMethod, outside } = interpreter.app
  const write = (to: Side) => databases[to].orm.insert(undoneRow(interpreter, to, context), 'query')
  const object = rest === 'late-entity' ? await outside(databases[side].orm.newEntity!) : undefined
  const late = {
    nothing: undefined,
    late: () => write(side),
    'late-entity': async () => object!.set(undoneRow(interpreter, side, context)),
    'late-joined': async () => {
      const joined = () => concordat.transaction(async () => void (await write(side)))
      void interpreter.track(untilEnd(interpreter).then(joined))
    },
  }[rest]
  if (rest === 'late' || rest === 'late-entity') permitAbort(context)
  await catchFailure(interpreter, nestedMethod, () => write('a').then(() => write('b')), late)
  await object?.save()
}

/** The save after the failure is another request's, which must not find the attempt's change. */
async function entity(
  interpreter: Interpreter,
  { side, isLate, form }: Of<'entity'>,
  context: Context,
): Promise<never> {
  const { databases, outside } = interpreter.app
  const { newEntity, newStored } = databases[side].orm
  const object = await outside(() => (form === 'unsaved' ? newEntity!() : newStored!(form)))
  const change = (): void => object.set(undoneRow(interpreter, side, context))
  if (!isLate) change()
  const afterwards = async (): Promise<void> => {
    await untilEnd(interpreter)
    if (isLate) change()
    await outside(object.save)
  }
  void interpreter.track(afterwards())
  throw new PlannedError()
}

/** The error handler's flush must either write its change or fail. */
async function detached(interpreter: Interpreter, { side, change }: Of<'detached'>): Promise<never> {
  const { databases, outside } = interpreter.app
  const reply: Reply = { state: 'failed' }
  const save = await databases[side].orm.keep!(interpreter.newRow(side, reply, {}), change)
  const handler = async (): Promise<void> => {
    await untilEnd(interpreter)
    await outside(save)
    reply.state = 'done'
  }
  void interpreter.track(handler())
  throw new PlannedError()
}

async function unmarked(interpreter: Interpreter, operation: Of<'unmarked'>, context: Context): Promise<never> {
  const { side, value, isLate } = operation
  const { databases, concordat, outside } = interpreter.app
  const { orm } = databases[side]
  const cart = await outside(orm.newCart!)
  const row = undoneRow(interpreter, side, context)
  const change = (): unknown => (value === 'json' ? cart.rows.push(row) : cart.due.setTime(row.id))
  if (!isLate) change()
  const checkOut = async (): Promise<void> => {
    if (cart.rows.length > 0 || cart.due.getTime() > 0) await orm.insert(row, 'query')
  }
  const afterwards = async (): Promise<void> => {
    await untilEnd(interpreter)
    if (isLate) change()
    await nextTurn()
    await outside(() => concordat.transaction(checkOut))
  }
  void interpreter.track(afterwards())
  throw new PlannedError()
}

async function unnoticed(interpreter: Interpreter, side: Side, context: Context): Promise<unknown> {
  const { databases, outside } = interpreter.app
  permitAbort(context)
  if (context.attempt !== interpreter.trace.attempts[0]) return loadedEntities.get(interpreter)?.save()
  const row = undoneRow(interpreter, side, context)
  const object = await outside(() => databases[side].orm.newLoaded!(row.id))
  loadedEntities.set(interpreter, object)
  return object.set(row)
}

async function remembered(interpreter: Interpreter, operation: Of<'remembered'>, context: Context): Promise<void> {
  const { databases, concordat, nestedMethod, outside } = interpreter.app
  const { side, memory, failing } = operation
  const manager = databases[side].orm.newManager!(memory)
  const undone = undoneRow(interpreter, side, context)
  const findOrCreate = async (reply: Reply, owner: Context): Promise<void> => {
    const row = interpreter.newRow(side, reply, owner)
    // A queued row shows by being flushed with this one.
    if (memory === 'queued' || (await manager.find(undone.id)) === null) await manager.save(row)
  }
  if (failing === 'attempt') {
    await manager.remember(undone)
    const next = () => replied((reply) => concordat.transaction({ attempts: 1 }, () => findOrCreate(reply, {})))
    void interpreter.track(untilEnd(interpreter).then(() => outside(next)))
    throw new PlannedError()
  }
  if (failing === 'shared-method') {
    if (memory === 'upserted' || memory === 'queued') permitAbort(context)
    await manager.find(-1)
  }
  await catchFailure(interpreter, nestedMethod, () => manager.remember(undone), undefined)
  await replied((reply) => findOrCreate(reply, context))
}

async function shadowed(interpreter: Interpreter, side: Side, context: Context): Promise<void> {
  const { databases, nestedMethod } = interpreter.app
  const { pool } = databases[side]
  await pool.sql('savepoint shadowed')
  context.tx!.afterCommit(() => pool.insert(undoneRow(interpreter, side, context), 'query'))
  await nestedMethod(async () => pool.sql('savepoint shadowed'))
  await pool.sql('rollback to savepoint shadowed')
  await pool.sql('release savepoint shadowed')
}

function savepoint(interpreter: Interpreter, operation: Of<'savepoint'>, context: Context): Promise<unknown> {
  const { side, via, isShared } = operation
  if (isShared) permitAbort(context)
  const writeInParallel = AsyncResource.bind((other: Client) =>
    replied((reply) => other.insert(interpreter.newRow(side, reply, context), 'query')),
  )
  const rollBack = (own: Client, other: Client, begin: (work: Work) => PromiseLike<unknown>): Promise<void> => {
    const work = async (): Promise<void> => {
      await own.insert(undoneRow(interpreter, side, context), 'query')
      if (isShared) await writeInParallel(other)
    }
    return catchFailure(interpreter, async (failing) => begin(failing), work, undefined)
  }
  return interpreter.through(operation, context, async (client) => {
    if (via === 'orm') return client.transaction!((handle) => rollBack(handle, handle, handle.transaction!))
    const begin = (work: Work) =>
      bracket(client, work, 'savepoint bare', '', 'rollback to bare; release savepoint bare')
    return rollBack(client, interpreter.app.databases[side].orm, begin)
  })
}

async function lateHandle(
  interpreter: Interpreter,
  { side, isSavepoint }: Of<'late-handle'>,
  context: Context,
): Promise<void> {
  const { orm } = interpreter.app.databases[side]
  const rollBackIn = async (parent: Client): Promise<void> => {
    let handle: Client
    const write = async () => handle.insert(undoneRow(interpreter, side, context), 'query')
    const run = async (failing: () => Promise<never>) =>
      parent.transaction!((client) => {
        handle = client
        client.onRollback?.(AsyncResource.bind(() => write().catch(() => {})))
        return failing()
      })
    const late = () =>
      write().catch((error) => isRefusal(error) || error.code === PRISMA_TRANSACTION_CLOSED || Promise.reject(error))
    await catchFailure(interpreter, run, write, orm.onRollback === undefined ? late : undefined)
  }
  await (isSavepoint ? orm.transaction!(rollBackIn) : rollBackIn(orm))
}

/** A handler that the callback has started begins a transaction while the commit runs, which then fails. */
async function doomed(interpreter: Interpreter, { side, late }: Of<'doomed'>, context: Context): Promise<void> {
  const { databases, concordat, currentTransaction } = interpreter.app
  const { pool, original } = databases[side]
  const runSaga = late === 'saga' ? await interpreter.app.workers.sagaRunner() : undefined
  permitAbort(context)
  await doom(interpreter, side)
  const other = late === 'released' ? await beginOther(interpreter, side) : undefined
  const handler = async (): Promise<void> => {
    while (currentTransaction() !== undefined) await nextTurn()
    await replied((reply) => {
      const row = interpreter.newRow(side, reply, context)
      if (other !== undefined) return other.client.insert(row, 'query')
      if (runSaga !== undefined) return runSaga(bookingSaga(pool, row))
      return late === 'original'
        ? original.insert(row, 'query')
        : concordat.transaction(async () => pool.insert(row, 'query'))
    })
  }
  void interpreter.track(handler().finally(other?.commit))
}

/** Begins another request's transaction. @returns its raw client of `pg`, as an earlier user of the pool may have kept it */
function beginOther(interpreter: Interpreter, side: Side): Promise<{ readonly client: Client; commit(): void }> {
  const { resource, original, ofConnection } = interpreter.app.databases[side]
  return new Promise((resolve, reject) => {
    const work = async (tx: Transaction): Promise<void> => {
      const { rows }: Untyped = await ofConnection(await tx.enlist(resource)).sql('select pg_backend_pid() as pid')
      const raw = original.handle._clients.find(({ processID }: Untyped) => processID === rows[0].pid)
      await new Promise<void>((commit) => resolve({ client: ofConnection(raw), commit }))
    }
    interpreter.track(inOtherRequest(() => interpreter.app.concordat.transaction({ attempts: 1 }, work))).catch(reject)
  })
}

/** Violates a constraint that PostgreSQL checks only when the transaction ends. */
export async function doom({ app }: Interpreter, side: Side): Promise<void> {
  const { pool } = app.databases[side]
  await pool.sql('create temp table if not exists doomed (id int unique deferrable initially deferred) on commit drop')
  await pool.sql('insert into doomed values (1), (1)')
}

function missing(interpreter: Interpreter, side: Side, { attempt }: Context): Promise<void> {
  const work = async (client: Client, scope: Reply): Promise<void> => {
    const context = { attempt, nested: { [side]: { client, scopes: [scope] } } }
    const deleting = client.handle.booking.delete({ where: { id: -2 } }).catch(() => {})
    const create = (reply: Reply) => client.handle.booking.create({ data: interpreter.newRow(side, reply, context) })
    await replied((reply) => create(reply).then()).finally(() => deleting)
  }
  const { orm } = interpreter.app.databases[side]
  return replied((scope) => orm.transaction!((client) => interpreter.track(work(client, scope))))
}

/** Lets `run` call `work`, which then throws. Catches that error, and calls `late` in the async context of the work. */
export async function catchFailure(
  interpreter: Interpreter,
  run: (failing: () => Promise<never>) => Promise<unknown>,
  work: () => PromiseLike<unknown>,
  late: (() => PromiseLike<unknown>) | undefined,
): Promise<void> {
  const planned = new PlannedError()
  let [resume, rest] = [(): void => {}, Promise.resolve()]
  const failing = async (): Promise<never> => {
    await work()
    rest = interpreter.track(new Promise<void>((resolve) => (resume = resolve)).then(async () => void (await late?.())))
    throw planned
  }
  await run(failing)
    .catch((error) => error === planned || Promise.reject(error))
    .finally(() => resume())
  await rest
}

/** A row that must never be committed. */
function undoneRow(interpreter: Interpreter, side: Side, { attempt }: Context): Row {
  return interpreter.newRow(side, { state: 'failed' }, { attempt })
}

export async function untilEnd({ trace }: Interpreter): Promise<void> {
  while (trace.end.kind === 'pending') await sleep(1)
}
