import type { Context, Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'

/** Kysely sets up each connection that it has not seen yet. Amid a transaction, that would reset what the program has set. */
async function onCreateConnection(interpreter: Interpreter, context: Context): Promise<void> {
  const { databases, setup } = interpreter.app
  const { Kysely, MysqlDialect, PostgresDialect }: Untyped = await import('kysely')
  const Dialect = setup.cell.server === 'postgres' ? PostgresDialect : MysqlDialect
  let setups = 0
  const dialect = new Dialect({ pool: databases[SIDE].resource.pool, onCreateConnection: async () => setups++ })
  const db = new Kysely({ dialect })
  const insert = (target: Untyped): Promise<void> =>
    replied((reply) =>
      target
        .insertInto('bookings')
        .values(interpreter.newRow(SIDE, reply, context))
        .execute(),
    )
  await db.transaction().execute(insert)
  await insert(db)
  interpreter.expect(setups === 1, 'wrong-answer', `Kysely has set up one session ${setups} times`)
}

export const KYSELY_WORK = { onCreateConnection }
