// A session of MySQL or MariaDB is lost before its rollback could report an escape. The transaction runs again only if nothing has escaped.
import type { Interpreter } from '../interpreter.ts'
import type { Client } from '../stacks/client.ts'
import { causesOf, replied } from '../trace.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

function lostAfter(sql: string): Perform {
  return (interpreter) => {
    const { concordat, databases } = interpreter.app
    const { pool } = databases[SIDE]
    let attempts = 0
    return replied((reply) =>
      concordat.transaction({ attempts: 2 }, async () => {
        await pool.insert(interpreter.newRow(SIDE, ++attempts === 1 ? { state: 'failed' } : reply, {}), 'query')
        if (attempts > 1) return
        await pool.sql(sql)
        await lose(pool)
      }),
    )
  }
}

export async function lostAfterView(interpreter: Interpreter): Promise<void> {
  const { concordat, databases } = interpreter.app
  const { pool } = databases[SIDE]
  const read = async (): Promise<void> => {
    await pool.sql('select * from counted')
    await lose(pool)
  }
  const error = await concordat.transaction({ attempts: 1 }, read).catch((thrown: unknown) => thrown)
  const isRefused = causesOf(error).some(({ code }) => code === 'UNSAFE_CALL')
  interpreter.expect(isRefused, 'wrong-answer', "the write of a view's function was not refused")
}

/** Whatever the KILL itself answers, the next statement finds the connection lost. */
async function lose(pool: Client): Promise<void> {
  await pool.sql('kill connection_id()').then(undefined, () => {})
  await pool.sql('do 0')
}

export const LOST_SESSION = {
  'table-in-literal': lostAfter("delete from serials where who = 'see myisam_source'"),
  'execute-in-literal': lostAfter("delete from serials where who = 'execute the plan'"),
  namesake: lostAfter('delete from twin'),
  view: lostAfter('select * from total'),
  use: lostAfter('use archive; delete from myisam_rows'),
}
