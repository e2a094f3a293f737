import type { Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { SIDE } from '../operations.ts'
import { SERIES } from '../streams/streams.ts'
import { transact } from './calls.ts'

/** The callback returns from its loop. Knex closes the driver's stream only in a later tick. */
function leftStream(interpreter: Interpreter): Promise<void> {
  const { orm } = interpreter.app.databases[SIDE]
  const db: Untyped = orm.handle
  return transact(interpreter, async (row) => {
    await orm.insert(row, 'query')
    for await (const first of db.raw(SERIES).stream()) return first
  })
}

export const KNEX_WORK = { 'left-stream': leftStream }
