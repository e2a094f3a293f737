// A pool of postgres.js has one connection, so each transaction depends on how the previous sessions have ended.
import postgres from 'postgres'
import type { Concordat } from '../../../../src/exports/concordat.ts'
import { CuttingProxy } from '../../../contracts/cutting-proxy.contract.ts'
import type { Interpreter } from '../../interpreter.ts'
import type { Row, Untyped } from '../../stacks/client.ts'
import { causesOf, PlannedError, replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { withConcordat } from '../parts.ts'
import type { Perform } from '../performers.ts'

interface Setting {
  readonly concordat: Concordat
  readonly original: Untyped
  readonly sql: Untyped
  /** Commits a row in a transaction. */
  readonly book: (row: Row) => Promise<unknown>
  readonly proxy: CuttingProxy
  readonly nextClose: () => Promise<void>
}

function withPool(
  work: (setting: Setting, interpreter: Interpreter) => Promise<unknown>,
  beforeWrapping?: (proxy: CuttingProxy) => unknown,
): Perform {
  return async (interpreter) => {
    const { app } = interpreter
    const url = new URL(app.environment.urls[SIDE])
    const proxy = await CuttingProxy.start(Number(url.port))
    url.port = String(proxy.port)
    let onClose = (): void => {}
    const nextClose = (): Promise<void> => new Promise((resolve) => (onClose = resolve))
    const original = postgres(url.href, { max: 1, backoff: () => 0, onnotice() {}, onclose: () => onClose() })
    await beforeWrapping?.(proxy)
    const database = (await app.load('postgres')).postgres(original, { name: SIDE })
    const sql = database.pool
    try {
      await withConcordat(app, { decideIn: database }, (concordat) => {
        const book = ({ id, who }: Row): Promise<unknown> =>
          concordat.transaction({ attempts: 1 }, async () => sql`insert into bookings values (${id}, ${who})`)
        return work({ concordat, original, sql, book, proxy, nextClose }, interpreter)
      })
    } finally {
      await original.end({ timeout: 0 })
      await proxy.close()
    }
  }
}

function bookNew({ book }: Setting, interpreter: Interpreter): Promise<void> {
  return replied((reply) => book(interpreter.newRow(SIDE, reply, {})))
}

export const LOST_CONNECTIONS = {
  /** The driver's own first query gets no answer. */
  types: withPool(
    (setting, interpreter) => bookNew(setting, interpreter).catch(() => bookNew(setting, interpreter)),
    (proxy) => proxy.cutAt('pg_catalog.pg_type', 'answer'),
  ),
  /** The server's host falls silent while the driver waits for the description of a statement. */
  silent: withPool(async (setting, interpreter) => {
    const { concordat, sql, proxy } = setting
    await bookNew(setting, interpreter)
    proxy.stallAt('unanswered')
    const work = async (): Promise<never> => {
      await sql`select 1`
      sql`select ${1}::int as unanswered`.catch(() => {})
      await new Promise(setImmediate)
      throw new PlannedError()
    }
    await concordat.transaction(work).catch(() => {})
    await bookNew(setting, interpreter)
  }),
  /** Concordat closes a session while another transaction waits for the connection. */
  replaced: withPool(async (setting, interpreter) => {
    const { concordat, sql } = setting
    await bookNew(setting, interpreter)
    const work = async (): Promise<never> => {
      await sql`select 1`
      sql`select pg_sleep(60)`.catch(() => {})
      await new Promise(setImmediate)
      throw new PlannedError()
    }
    await concordat.transaction(work).catch(() => {})
    await bookNew(setting, interpreter)
  }),
  /** The server ends a session between the last statement and the commit. */
  idle: withPool(async (setting, interpreter) => {
    const { concordat, sql, nextClose } = setting
    const { databases, outside } = interpreter.app
    await bookNew(setting, interpreter)
    const work = async (): Promise<void> => {
      const { id, who } = interpreter.newRow(SIDE, { state: 'failed' }, {})
      const [{ pid }] = await sql`insert into bookings values (${id}, ${who}) returning pg_backend_pid() as pid`
      await Promise.all([
        nextClose(),
        outside(async () => databases[SIDE].pool.sql(`select pg_terminate_backend(${pid})`)),
      ])
    }
    const error = await concordat.transaction({ attempts: 1 }, work).catch((thrown: unknown) => thrown)
    const isUnknown = causesOf(error)[0]?.code === 'TXN_OUTCOME_UNKNOWN'
    interpreter.expect(!isUnknown, 'wrong-answer', 'the outcome is unknown although no COMMIT was sent')
  }),
  /** A connection that is opened after `end()` would keep the process alive. */
  ended: withPool(async (setting, interpreter) => {
    await bookNew(setting, interpreter)
    await setting.original.end()
    await setting.book(interpreter.newRow(SIDE, { state: 'failed' }, {})).catch(() => {})
  }),
}
