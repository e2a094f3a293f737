// Correct programs on which Concordat must not impose the rules of `strict`.
import type { Context, Interpreter } from '../interpreter.ts'
import { bracket, type Client } from '../stacks/client.ts'
import { replied } from '../trace.ts'
import { SIDE } from './operations.ts'

/** The enlisted client writes before a savepoint of a nested transaction, and only reads after it. So the rollback undoes nothing. */
async function guest(interpreter: Interpreter, context: Context): Promise<unknown> {
  const { resource, ofConnection, pool } = interpreter.app.databases[SIDE]
  const enlisted = ofConnection(await context.tx!.enlist(resource))
  const work = async (nested: Client): Promise<void> => {
    await replied((reply) => enlisted.insert(interpreter.newRow(SIDE, reply, context), 'query'))
    await nested.sql('savepoint harmless')
    await enlisted.sql('select coalesce(max(n), 0) from one')
    await nested.sql('rollback to harmless')
  }
  return pool.transaction!(work)
}

/** A transaction that begins in `outside()` stays separate, although its other statements are sent from the callback. */
async function audit(interpreter: Interpreter): Promise<void> {
  const { databases, outside } = interpreter.app
  const connection = await outside(databases[SIDE].borrow)
  const sql: Client['sql'] = (text) => (text === 'begin' ? outside(() => connection.sql(text)) : connection.sql(text))
  await replied((reply) => {
    const write = async (): Promise<void> =>
      void (await connection.insert(interpreter.newRow(SIDE, reply, {}), 'query'))
    return bracket({ ...connection, sql }, write, 'begin', 'commit', 'rollback')
  }).finally(connection.release)
}

export const LENIENT = { guest, audit }
