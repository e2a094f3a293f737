// A session of MySQL or MariaDB is lost before its rollback could report an escape. Nothing has escaped, so the transaction runs again.
import { replied } from '../trace.ts'
import { SIDE } from './operations.ts'
import type { Perform } from './performers.ts'

/** More than Concordat keeps of a transaction's SQL. */
const LONG_CHARACTERS = 4_100_000

function lostAfter(sql: () => string): Perform {
  return (interpreter) => {
    const { concordat, databases } = interpreter.app
    const { pool } = databases[SIDE]
    let attempts = 0
    return replied((reply) =>
      concordat.transaction({ attempts: 2 }, async () => {
        await pool.insert(interpreter.newRow(SIDE, ++attempts === 1 ? { state: 'failed' } : reply, {}), 'query')
        if (attempts > 1) return
        await pool.sql(sql())
        // Whatever the KILL itself answers, the next statement finds the connection lost.
        await pool.sql('kill connection_id()').then(undefined, () => {})
        await pool.sql('do 0')
      }),
    )
  }
}

export const LOST_SESSION = {
  'table-in-literal': lostAfter(() => "delete from serials where who = 'see myisam_source'"),
  'execute-in-literal': lostAfter(() => "delete from serials where who = 'execute the plan'"),
  namesake: lostAfter(() => 'delete from twin'),
  use: lostAfter(() => 'use archive; delete from myisam_rows'),
}

export const LOST_UNREADABLE = {
  execute: lostAfter(() => "prepare harmless from 'do 0'; execute harmless"),
  routine: lostAfter(() => 'call echoes(1, @echo)'),
  long: lostAfter(() => `do '${'x'.repeat(LONG_CHARACTERS)}'`),
}
