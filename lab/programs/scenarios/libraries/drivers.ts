// Drivers that still work, but without a private member that a protection needs. Concordat must refuse them.
import { rejects } from 'node:assert/strict'
import { borrowAll } from '../../frames.ts'
import type { Interpreter } from '../../interpreter.ts'
import type { Untyped } from '../../stacks/client.ts'
import { SIDE } from '../operations.ts'
import { transact } from './calls.ts'

/** The connection of `pg` reports rows with another event. */
async function pgParser(interpreter: Interpreter): Promise<void> {
  await writeWithClient(
    interpreter,
    (Base) =>
      class extends Base {
        _attachListeners(connection: Untyped): void {
          super._attachListeners(connection)
          const [emit, [onRow]] = [connection.emit.bind(connection), connection.listeners('dataRow')]
          connection.off('dataRow', onRow).on('row', onRow)
          connection.emit = (event: string, ...args: unknown[]) => emit(event === 'dataRow' ? 'row' : event, ...args)
        }
      },
  )
}

async function writeWithClient(interpreter: Interpreter, extend: (Base: Untyped) => unknown): Promise<void> {
  const pool = interpreter.app.databases[SIDE].original.handle
  const Base = pool.Client
  pool.Client = extend(Base)
  await writeOnNewConnections(
    interpreter,
    (client) => client.release(true),
    () => (pool.Client = Base),
  )
}

/** The commands of mysql2 do not expose their method `execute`. */
async function mysql2Parser(interpreter: Interpreter): Promise<void> {
  const { handle } = interpreter.app.databases[SIDE].original
  const pool = handle.pool ?? handle
  const has = (command: object, key: PropertyKey): boolean => key !== 'execute' && key in command
  const upgrade = (connection: Untyped): void => {
    const { query } = connection
    connection.query = (...args: unknown[]) => new Proxy(query.apply(connection, args), { has })
  }
  pool.prependListener('connection', upgrade)
  await writeOnNewConnections(
    interpreter,
    (connection) => connection.destroy(),
    () => pool.off('connection', upgrade),
  )
}

/** Replaces all connections before a transaction, and again after `restore`. */
async function writeOnNewConnections(
  interpreter: Interpreter,
  destroy: (connection: Untyped) => void,
  restore: () => void,
): Promise<void> {
  const { app } = interpreter
  const reconnect = async (): Promise<void> => {
    for (const { handle } of await borrowAll(app, SIDE)) destroy(handle)
  }
  try {
    await reconnect()
    const writing = transact(interpreter, (row) => app.databases[SIDE].pool.insert(row, 'query'))
    await rejects(writing, /version of (pg|mysql2).*type parser/)
  } finally {
    restore()
    await reconnect()
  }
}

export const UNTESTED_PG = { parser: pgParser }
export const UNTESTED_MYSQL2 = { parser: mysql2Parser }
