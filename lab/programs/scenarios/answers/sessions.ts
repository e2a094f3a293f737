// The privileges, the temporary tables, the locks and the loss of a branch's session.
import type { Interpreter } from '../../interpreter.ts'
import { SIDES } from '../../program.ts'
import type { Untyped } from '../../stacks/client.ts'
import { causesOf, replied } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import { book, type Replica, withReplica } from './replica.ts'

/** While warnings are hidden, every commit has a probe. */
const AS_RESTRICTED = 'set local client_min_messages = error; set local role restricted'
const LOCK = 'select * from bookings where id = -1 for update'
/** ER_LOCK_NOWAIT */
const LOCKED = 3572
const INSUFFICIENT_PRIVILEGE = '42501'

/** Runs `work` while PUBLIC may not call a function of `a`. */
async function revoking({ app }: Interpreter, name: string, work: () => Promise<unknown>): Promise<void> {
  const { pool } = app.databases[SIDE]
  await pool.sql(`revoke execute on function ${name} from public`)
  await work().finally(() => pool.sql(`grant execute on function ${name} to public`))
}

function bookAsRestricted(interpreter: Interpreter, replica: Replica): Promise<void> {
  return book(interpreter, replica, SIDES, () => replica.databases[SIDE].query(AS_RESTRICTED))
}

function revoked(interpreter: Interpreter): Promise<void> {
  const use = (replica: Replica): Promise<void> => bookAsRestricted(interpreter, replica)
  return revoking(interpreter, 'set_config', () => withReplica(interpreter.app, {}, use))
}

/** Only the first transaction after the change may abort. */
function revokedLater(interpreter: Interpreter): Promise<void> {
  return withReplica(interpreter.app, {}, async (replica) => {
    await bookAsRestricted(interpreter, replica)
    await revoking(interpreter, 'set_config', async () => {
      await bookAsRestricted(interpreter, replica).catch(() => {})
      await bookAsRestricted(interpreter, replica)
    })
  })
}

export function revokedReaderCheck(interpreter: Interpreter): Promise<void> {
  return withReplica(interpreter.app, { decideIn: 'b' }, async (replica) => {
    const read = (): Promise<void> =>
      book(interpreter, replica, ['b'], () => replica.databases[SIDE].query('set local role restricted'))
    await read()
    await revoking(interpreter, 'query_to_xml', async () => {
      const codes = causesOf(await read().catch((error: unknown) => error)).map(({ code }) => code)
      interpreter.expect(codes.includes(INSUFFICIENT_PRIVILEGE), 'wrong-answer', `the abort has the causes ${codes}`)
    })
  })
}

/** A temporary table that stayed in the session would swallow the next user's row. */
function temporary(interpreter: Interpreter): Promise<void> {
  return withReplica(interpreter.app, {}, async (replica) => {
    const create = 'create temp table bookings (id int, who text); create temp table other (id int) on commit drop'
    await replica.concordat.transaction(() => replica.databases[SIDE].query(create))
    await book(interpreter, replica, [SIDE])
  })
}

/** A lock guards its row until the other database has committed, although XA PREPARE releases it in a branch without a change. */
function guard(...statements: readonly string[]): (interpreter: Interpreter) => Promise<void> {
  return (interpreter) => {
    const rival = interpreter.app.databases[SIDE].original
    const [deciding, checked] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    let isArmed = false
    const delay = async (): Promise<void> => {
      if (!isArmed) return
      deciding.resolve()
      await checked.promise
    }
    return withReplica(interpreter.app, { decideIn: 'b', hold: { text: 'COMMIT', delay } }, async (replica) => {
      const booking = book(interpreter, replica, ['b'], async () => {
        for (const sql of statements) await replica.databases[SIDE].query(sql)
        isArmed = true
      })
      await Promise.race([deciding.promise, booking])
      const taken: Untyped = await rival.sql(`${LOCK} nowait`).then(undefined, (error) => error)
      checked.resolve()
      await booking
      interpreter.expect(taken.errno === LOCKED, 'wrong-answer', 'a rival took the lock before the commit')
    })
  }
}

/** The next transaction is not affected, and the oracle finds the pool whole. */
function afterFatal(sql: string): (interpreter: Interpreter) => Promise<void> {
  return async (interpreter) => {
    const { app } = interpreter
    const { pool } = app.databases[SIDE]
    const onEach = (text: string): Promise<unknown> =>
      Promise.allSettled(Array.from({ length: app.setup.poolSize }, () => pool.sql(text)))
    await onEach(sql)
    await replied((reply) =>
      app.concordat.transaction({ attempts: 1 }, () => pool.insert(interpreter.newRow(SIDE, reply, {}), 'query')),
    ).catch(async (error) => {
      // Otherwise the other stale errors would reach the oracle.
      await onEach('select')
      throw error
    })
  }
}

export const FATAL = {
  terminated: afterFatal('select pg_terminate_backend(pg_backend_pid())'),
  other: afterFatal('set exit_on_error = on; select 1 / 0'),
}

export const SESSION = {
  revoked,
  'revoked-later': revokedLater,
  temporary,
}

export const GUARD = {
  update: guard(LOCK, 'update bookings set who = who where id = -1'),
  ignore: guard("insert ignore into bookings values (-1, 'existing')", LOCK),
  upsert: guard(LOCK, "insert into bookings values (-1, 'existing') on duplicate key update id = id"),
}
