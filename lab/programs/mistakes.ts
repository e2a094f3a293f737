// The operations that each stand for one mistake of an application. They have no body.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { bookingSaga } from './callbacks/workers.ts'
import { inOtherRequest } from './failed-work.ts'
import type { Context, Interpreter } from './interpreter.ts'
import type { Body, Operation, Side } from './program.ts'
import type { Client } from './stacks/client.ts'
import { isRefusal, PlannedError, permitAbort, type Reply, replied, type Write } from './trace.ts'

type Of<Kind> = Extract<Operation, { kind: Kind }>

type Mistake = Of<
  | 'cursor-callback'
  | 'close-callback'
  | 'unended'
  | 'inner'
  | 'straggler'
  | 'premade'
  | 'unsent'
  | 'unflushed'
  | 'self-wait'
  | 'infile'
  | 'parser'
  | 'unread'
  | 'release'
  | 'namesake'
  | 'lookup'
  | 'saga'
>

/** The lazy writes that were made before `transaction()`. */
export type Premade = ReadonlyMap<Operation, { readonly query: PromiseLike<unknown>; readonly write: Write }>

export function makeMistake(interpreter: Interpreter, operation: Mistake, context: Context): Promise<unknown> {
  switch (operation.kind) {
    case 'cursor-callback':
      return cursorCallback(interpreter, operation.side, context)
    case 'close-callback':
      return closeCallback(interpreter, operation.side, context)
    case 'infile':
      return infile(interpreter, context)
    case 'parser':
      return parser(interpreter, context)
    case 'release':
      return release(interpreter, operation)
    case 'unread':
      return unread(interpreter, operation, context)
    case 'namesake':
      return namesake(interpreter, operation, context)
    case 'lookup':
      return lookup(interpreter, operation, context)
    case 'saga':
      return saga(interpreter, operation.side, context)
    case 'unended':
      return unended(interpreter, operation.side, context)
    case 'inner':
      return inner(interpreter, operation, context)
    case 'straggler':
      return straggler(interpreter, operation, context)
    case 'premade':
      return premade(operation, context)
    case 'unsent':
      return unsent(interpreter, operation, context)
    case 'unflushed':
      return unflushed(interpreter, operation.side, context)
    case 'self-wait':
      return selfWait(interpreter, operation.side, context)
  }
}

export function makeInAdvance(interpreter: Interpreter, body: Body): Premade {
  const make = ({ side }: Of<'premade'>) => {
    const { orm, pool } = interpreter.app.databases[side]
    const query = (orm.lazy ?? pool.lazy!)(interpreter.newRow(side, { state: 'pending' }, {}), 'template')
    return { query, write: interpreter.trace.writes.at(-1)! }
  }
  return new Map(body.flatMap((each) => (each.kind === 'premade' ? [[each, make(each)] as const] : [])))
}

async function premade(operation: Operation, { premade, attempt }: Context): Promise<void> {
  const { query, write } = premade!.get(operation)!
  write.attempt = attempt
  write.reply.state = 'pending'
  await query
  write.reply.state = 'done'
}

function cursorCallback(interpreter: Interpreter, side: Side, context: Context): Promise<unknown> {
  permitAbort(context)
  const { pool } = interpreter.app.databases[side]
  const book = (reply: Reply): PromiseLike<unknown> =>
    pool.sql(`select book(${interpreter.newRow(side, reply, context).id})`)
  return pool.cursor!(() => interpreter.track(replied(book)), true)
}

function closeCallback(interpreter: Interpreter, side: Side, context: Context): Promise<unknown> {
  const write = (): Promise<void> =>
    interpreter.track(insert(interpreter, interpreter.app.databases[side].pool, side, context))
  return interpreter.through({ side, via: 'borrowed' }, context, (client) => client.closeCursor!(write))
}

function infile(interpreter: Interpreter, context: Context): Promise<unknown> {
  const { a, b } = interpreter.app.databases
  const write = (): Promise<void> => interpreter.track(insert(interpreter, b.pool, 'b', context))
  return replied((reply) => a.pool.load!(interpreter.newRow('a', reply, context), write))
}

async function parser(interpreter: Interpreter, context: Context): Promise<void> {
  const { a, b } = interpreter.app.databases
  let write: Promise<void> | undefined
  await a.pool.parse?.(() => {
    write ??= interpreter.track(insert(interpreter, b.pool, 'b', context))
  })
  await write
}

async function release({ app }: Interpreter, { side, isRaw }: Of<'release'>): Promise<void> {
  const { borrow, original } = app.databases[side]
  const connection = await borrow()
  const hasPromises = app.setup.stacks[side].driver === 'mysql2-promise'
  const [pool, core] = hasPromises
    ? [original.handle.pool, connection.handle.connection]
    : [original.handle, connection.handle]
  if (!isRaw) return pool.releaseConnection(core)
  try {
    core.releaseHelper()
    if (pool.releaseConnection !== undefined) core.releaseHelper(pool)
  } finally {
    connection.release()
  }
}

function unread(interpreter: Interpreter, operation: Of<'unread'>, context: Context): Promise<unknown> {
  return interpreter.through(operation, context, async (client) => {
    const rows = client.slowStream!().on('error', () => {})
    await once(rows, 'readable')
    if (operation.isClosed) rows.destroy()
    throw new PlannedError()
  })
}

function namesake(interpreter: Interpreter, operation: Of<'namesake'>, context: Context): Promise<unknown> {
  const { side, isTemporary } = operation
  permitAbort(context)
  return interpreter.through(operation, context, async (client) => {
    if (isTemporary) await client.sql('create temporary table scratch (n int)')
    else {
      await client.withValue!('use ??', 'archive')
      await client.sql('delete from myisam_rows')
      await client.withValue!('use ??', side)
    }
    const who = isTemporary ? 'row_count()' : 'null'
    await replied((reply) =>
      client.sql(`insert into myisam_rows values (${interpreter.newRow(side, reply, context).id}, ${who})`),
    )
  })
}

/** The survey of a new database is never cached. The write is not sent, so it cannot escape. */
function lookup(interpreter: Interpreter, operation: Of<'lookup'>, context: Context): Promise<unknown> {
  const { side } = operation
  return interpreter.through(operation, context, async (client) => {
    await client.sql('do 0')
    const write = (reply: Reply): PromiseLike<unknown> => {
      const { id } = interpreter.newRow(side, reply, context)
      const database = `missing${id}x`
      // The survey's query has the name in hexadecimal.
      interpreter.app.proxies[side].arm(Buffer.from(database).toString('hex'), { kind: 'stall-reply', side, after: 0 })
      return client.sql(`insert into myisam_source values (${id}, null); delete from ${database}.bookings`)
    }
    void interpreter.track(replied(write))
    await sleep(10)
    throw new PlannedError()
  })
}

async function saga(interpreter: Interpreter, side: Side, context: Context): Promise<void> {
  permitAbort(context)
  const { databases, workers } = interpreter.app
  const run = await workers.sagaRunner()
  await replied((reply) => run(bookingSaga(databases[side].pool, interpreter.newRow(side, reply, context))))
}

function unended(interpreter: Interpreter, side: Side, context: Context): Promise<unknown> {
  permitAbort(context)
  return interpreter.through({ side, via: 'borrowed' }, context, async (client) => {
    await client.sql('begin')
    await insert(interpreter, client, side, context)
  })
}

/** The row must exist if and only if the inner transaction reports a commit. */
function inner(interpreter: Interpreter, { side, isConcurrent }: Of<'inner'>, context: Context): Promise<unknown> {
  const { concordat, outside } = interpreter.app
  const apart: typeof inOtherRequest = isConcurrent ? inOtherRequest : outside
  return interpreter.through({ side, via: 'enlisted' }, context, (client) =>
    replied((reply) =>
      apart(() => concordat.transaction(async () => client.insert(interpreter.newRow(side, reply, {}), 'query'))),
    ).catch((error) => isRefusal(error) || Promise.reject(error)),
  )
}

/** As the slower member of a `Promise.all` whose other member has failed. */
function straggler(interpreter: Interpreter, operation: Of<'straggler'>, context: Context): Promise<unknown> {
  const { concordat, currentTransaction } = interpreter.app
  const { side, style, isJoined } = operation
  const late = async (client: Client): Promise<void> => {
    while (currentTransaction() !== undefined) await sleep(1)
    // Time for the rollback, after which the connection is idle.
    await sleep(10)
    const write = (): Promise<void> =>
      replied((reply) => client.insert(interpreter.newRow(side, reply, context), style))
    await (isJoined ? concordat.transaction(write) : write())
  }
  return interpreter.through(operation, context, (client) => {
    void interpreter.track(late(client))
    throw new PlannedError()
  })
}

function unsent(interpreter: Interpreter, operation: Of<'unsent'>, context: Context): Promise<unknown> {
  permitAbort(context)
  return interpreter.through(operation, context, async (client) => {
    void client.lazy!(interpreter.newRow(operation.side, { state: 'pending' }, context), operation.form)
    context.attempt!.mustAbort ??= 'a write that was never awaited'
  })
}

function unflushed(interpreter: Interpreter, side: Side, context: Context): Promise<void> {
  permitAbort(context)
  const client = context.earlier?.client ?? interpreter.app.databases[side].orm
  return replied(async (reply) => client.persist!(interpreter.newRow(side, reply, context)))
}

async function selfWait(interpreter: Interpreter, side: Side, context: Context): Promise<void> {
  permitAbort(context)
  const { pool } = interpreter.app.databases[side]
  await pool.transaction!(() =>
    insert(interpreter, pool, side, context).catch(() => {
      context.attempt!.mustAbort ??= 'a write that waited for its own nested transaction'
    }),
  )
}

function insert(interpreter: Interpreter, client: Client, side: Side, context: Context): Promise<void> {
  return replied((reply) => client.insert(interpreter.newRow(side, reply, context), 'query'))
}
