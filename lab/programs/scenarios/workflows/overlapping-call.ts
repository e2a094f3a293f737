// A call of an outbox or an inbox is stored whole or not at all, whatever a concurrent savepoint does.
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message, Outbox } from '../../../../src/exports/messages.ts'
import type { Context, Interpreter } from '../../interpreter.ts'
import type { Client } from '../../stacks/client.ts'
import { PlannedError, permitAbort, type Reply, replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { newName, withConcordat, withOutbox, withPool } from '../parts.ts'

/** This many messages need four statements. */
const BATCH = 100
/** Enough round trips for a concurrent call to send its statements. */
const ROUND_TRIPS = 8
/** Enough time for such a call to open a connection first, and well below its wait for a savepoint. */
const BLOCKED_MS = 1_000

function newMessage(interpreter: Interpreter, reply: Reply, context: Context): Message {
  const { id, who } = interpreter.newRow(SIDE, reply, context)
  return { topic: String(id), value: who }
}

/** The caller ignores a failure, so then none of the messages may be committed. */
function trySendAll(interpreter: Interpreter, context: Context): Promise<void> {
  const send = (reply: Reply): Promise<unknown> =>
    interpreter.app.outboxes[SIDE]!.sendAll(
      Array.from({ length: BATCH }, () => newMessage(interpreter, reply, context)),
    )
  return replied(send).catch(() => {})
}

async function failSlowly(client: Client, roundTrips: number): Promise<never> {
  for (let count = 0; count < roundTrips; count++) await client.sql('select 1')
  throw new PlannedError()
}

function ignorePlanned(error: unknown): void {
  if (!(error instanceof PlannedError)) throw error
}

/** `sendAll` begins while a nested transaction is open, which then rolls back. */
async function batch(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases } = interpreter.app
  context.attempt!.mayUndoGuest = true
  const opened = Promise.withResolvers<void>()
  const sent = interpreter.track(opened.promise.then(() => trySendAll(interpreter, context)))
  const work = (client: Client): Promise<never> => {
    opened.resolve()
    return failSlowly(client, 1)
  }
  await Promise.resolve(databases[SIDE].pool.transaction!(work)).catch(ignorePlanned).finally(opened.resolve)
  await sent
}

/** A nested transaction opens between two statements of `sendAll`, and stays open until that call has given up. */
async function blocked(interpreter: Interpreter, context: Context): Promise<void> {
  const { pool } = interpreter.app.databases[SIDE]
  permitAbort(context)
  await pool.sql('select 1')
  const sent = interpreter.track(trySendAll(interpreter, context))
  await pool.sql('select 1')
  await pool.transaction!(() => sent)
}

/** `send` overlaps the failing work of `once` on the same handle: in a transaction of the ORM alone, and then in a nested one. */
async function besideOnce(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, inboxes, outboxes, outside } = interpreter.app
  const transact = (owner: Context): Promise<void> =>
    replied((reply) =>
      databases[SIDE].orm.transaction!(async (client) => {
        const options = { transaction: client.handle }
        const working = Promise.withResolvers<void>()
        const work = (): Promise<never> => {
          working.resolve()
          return failSlowly(client, ROUND_TRIPS)
        }
        const once = inboxes[SIDE]!.once(newName(), work, options).catch(ignorePlanned).finally(working.resolve)
        await working.promise
        const sent = outboxes[SIDE]!.send(newMessage(interpreter, reply, owner), options)
        await Promise.all([once, sent]).finally(() => Promise.allSettled([once, sent]))
      }),
    )
  await outside(() => transact({}))
  await transact(context)
}

/** The nested transaction commits before the work of `once` fails, so no rollback to its savepoint is possible. */
async function outlastingOnce(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, inboxes } = interpreter.app
  permitAbort(context)
  const [written, committed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  let once: Promise<unknown> | undefined
  const start = (client: Client): Promise<void> => {
    const work = async (): Promise<never> => {
      await client.insert(interpreter.newRow(SIDE, { state: 'failed' }, context), 'query')
      written.resolve()
      await committed.promise
      throw new PlannedError()
    }
    once = inboxes[SIDE]!.once(newName(), work, { transaction: client.handle }).catch(() => written.resolve())
    return written.promise
  }
  await Promise.resolve(databases[SIDE].orm.transaction!(start)).finally(() => {
    committed.resolve()
    return once
  })
}

/** An outbox over another pool must check the handle's database, while a failed statement of `once` blocks the transaction. */
function besideFailedOnce(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  const send = async (outbox: Outbox, client: Client): Promise<string> => {
    const options = { transaction: client.handle }
    const failed = Promise.withResolvers<void>()
    const work = async (): Promise<never> => {
      await client.sql('select 1 / 0').then(undefined, () => failed.resolve())
      await sleep(BLOCKED_MS)
      throw new PlannedError()
    }
    const once = app.inboxes[SIDE]!.once(newName(), work, options).catch(ignorePlanned).finally(failed.resolve)
    await failed.promise
    return outbox.send({ topic: 'orders', value: null }, options).finally(() => once)
  }
  const use = async (outbox: Outbox): Promise<unknown> => {
    let id = ''
    await app.databases[SIDE].orm.transaction!(async (client) => {
      id = await send(outbox, client)
    })
    return outbox.delete(id)
  }
  return withPool(
    app,
    () => {},
    ({ resource: database }) =>
      withConcordat(app, { decideIn: database }, (concordat) =>
        withOutbox(app, { concordat, database, name: 'other_pool' }, use),
      ),
  )
}

export const FOREIGN_HANDLE = { 'beside-once': besideFailedOnce }
export const OVERLAPPING_CALL = { batch, 'beside-once': besideOnce, 'outlasting-once': outlastingOnce }
export const BLOCKED_CALL = { batch: blocked }
