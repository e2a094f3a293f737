// A trigger writes to a table that cannot roll back. Only a rollback in the same session reports that, so it must not be given up.
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Concordat } from '../../../../src/exports/concordat.ts'
import { delayWrites } from '../../delay-writes.ts'
import type { Interpreter } from '../../interpreter.ts'
import { fromCallback } from '../../stacks/client.ts'
import { causesOf, PlannedError, type Reply } from '../../trace.ts'
import { SIDE } from '../operations.ts'
import type { Perform } from '../performers.ts'
import { type InBranch, inBranch } from './branch.ts'
import { SERIES } from './streams.ts'

/** Longer than Concordat waits for a rollback behind a stream. */
const ROLLBACK_MS = 2_300
const TRIGGERING = 'insert into myisam_source values (ROW)'

function beforeSlowRollback(work: InBranch): Perform {
  return inBranch(async (branch, interpreter, context) => {
    await interpreter.run([{ kind: 'sql', side: SIDE, via: 'pool', effect: 'trigger', sql: TRIGGERING }], context)
    const socket = branch.client.stream
    delayWrites(socket, 'XA END', () => {
      delete socket.write
      return sleep(ROLLBACK_MS)
    })
    await work(branch, interpreter, context)
    throw new PlannedError()
  })
}

export const SLOW_ROLLBACKS = {
  'closed-stream': beforeSlowRollback(async ({ client, write }) => {
    for await (const _ of client.query(SERIES).stream()) break
    await write()
  }),
  timeout: beforeSlowRollback(({ client }) =>
    fromCallback((done) => client.query({ sql: 'select sleep(60)', timeout: 100 }, done)),
  ),
}

/** A transaction that begins with a trigger's write. That row may stay only if the caller learns of the escape. */
export async function escaping(
  interpreter: Interpreter,
  concordat: Concordat,
  send: (sql: string) => PromiseLike<unknown>,
  rest: () => Promise<void>,
): Promise<void> {
  const escaped: Reply = { state: 'failed' }
  const { id, who } = interpreter.newRow(SIDE, escaped, {})
  const work = async (): Promise<void> => {
    await send(TRIGGERING.replace('ROW', `${id}, '${who}'`))
    await rest()
  }
  await concordat.transaction({ attempts: 1 }, work).catch((error: unknown) => {
    if (causesOf(error)[0]?.code === 'BRANCH_ESCAPED') escaped.state = 'done'
  })
}

/** The callback closes a slow stream and returns. While the PREPARE waits for that stream, the other branch fails. */
async function closedStream(interpreter: Interpreter): Promise<void> {
  const { concordat, databases, setup } = interpreter.app
  const { pool } = databases[SIDE]
  // A deciding branch is asked last, so its failure would come only after the stream's end.
  const isAskedLast = setup.cell.mode === 'deciding' && setup.decideIn === 'b'
  await escaping(
    interpreter,
    concordat,
    (sql) => pool.sql(sql),
    async () => {
      await loseOtherBranch(interpreter)
      const rows = pool.slowStream!().on('error', () => {})
      await once(rows, 'readable')
      rows.destroy()
      if (isAskedLast) throw new PlannedError()
    },
  )
}

async function loseOtherBranch(interpreter: Interpreter): Promise<void> {
  const { databases, setup, outside } = interpreter.app
  const { pool } = databases.b
  const isPostgres = setup.stacks.b.server === 'postgres'
  await pool.insert(interpreter.newRow('b', { state: 'failed' }, {}), 'query')
  const result = Object(await pool.sql(`select ${isPostgres ? 'pg_backend_pid()' : 'connection_id()'} as id`))
  const [{ id }] = (result.rows ?? result).flat()
  await outside(() => pool.sql(isPostgres ? `select pg_terminate_backend(${id})` : `kill ${id}`))
}

export const QUEUED_PREPARES = { 'closed-stream': closedStream }
