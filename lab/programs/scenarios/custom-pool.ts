// A pool of `pg` with the application's own listeners or class of clients.
import { borrowAll } from '../frames.ts'
import type { Interpreter } from '../interpreter.ts'
import { insertSql, type Row, type Untyped } from '../stacks/client.ts'
import { replied } from '../trace.ts'
import { SIDE } from './operations.ts'

/** A listener selects the tenant of a session on which an earlier user has abandoned a transaction. */
async function acquire(interpreter: Interpreter): Promise<void> {
  const { app, tag } = interpreter
  const { original, pool } = app.databases[SIDE]
  const setTenant = (client: Untyped): void => void client.query(`set app.tenant = '${tag}'`)
  await original.sql('begin')
  original.handle.on('acquire', setTenant)
  await transact(interpreter, ({ id, who }) =>
    pool.sql(`insert into bookings select ${id}, '${who}' where current_setting('app.tenant', true) = '${tag}'`),
  ).finally(() => original.handle.off('acquire', setTenant))
  // Concordat may have taken another session.
  for (const client of await borrowAll(app, SIDE)) {
    await client.sql('rollback')
    client.release()
  }
}

/** A listener writes on a client that a transaction releases. It is not a part of that transaction. */
async function release(interpreter: Interpreter): Promise<void> {
  const { original, pool } = interpreter.app.databases[SIDE]
  const earlier = await original.handle.connect()
  let logged: Promise<void> | undefined
  const log = (_: unknown, client: Untyped): void => {
    if (client === earlier) logged ??= replied((reply) => client.query(insertSql(interpreter.newRow(SIDE, reply, {}))))
  }
  original.handle.on('release', log)
  await transact(interpreter, async (row) => {
    earlier.release()
    await logged
    await pool.insert(row, 'query')
  }).finally(() => original.handle.off('release', log))
}

/** The `query()` of a subclass awaits a statement of its own. */
async function subclass(interpreter: Interpreter): Promise<void> {
  const { app, tag } = interpreter
  const { original, pool } = app.databases[SIDE]
  const Base: Untyped = original.handle.Client
  class Waiting extends Base {
    constructor(options: unknown) {
      super(options)
    }

    query(...args: unknown[]): unknown {
      if (!String(args[0]).includes(tag)) return super.query(...args)
      return Promise.resolve()
        .then(() => this.query('select $1::int', [1]))
        .then(() => super.query(...args))
    }
  }
  const reconnectAs = async (Client: unknown): Promise<void> => {
    original.handle.Client = Client
    for (const { handle } of await borrowAll(app, SIDE)) handle.release(true)
  }
  await reconnectAs(Waiting)
  await transact(interpreter, (row) => pool.insert(row, 'text'))
  await reconnectAs(Base)
}

function transact(interpreter: Interpreter, write: (row: Row) => PromiseLike<unknown>): Promise<void> {
  const { concordat } = interpreter.app
  return replied((reply) => concordat.transaction({ attempts: 1 }, () => write(interpreter.newRow(SIDE, reply, {}))))
}

export const CUSTOM_POOL = { acquire, release, subclass }
