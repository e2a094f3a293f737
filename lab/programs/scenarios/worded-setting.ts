import type { Interpreter } from '../interpreter.ts'
import type { Untyped } from '../stacks/client.ts'
import { replied } from '../trace.ts'
import { SIDE } from './operations.ts'
import { withConcordat, withPool } from './parts.ts'

/** MariaDB 12 answers `read_only` with a word. An older server does the same if the driver rewrites the question. */
function answerWithWord(pool: Untyped): void {
  const core = pool.pool ?? pool
  core.on('connection', (connection: Untyped) => {
    const { query } = connection
    connection.query = (options: Untyped, ...rest: unknown[]) => {
      if (options.sql) options.sql = options.sql.replace('@@read_only', "if(@@read_only, 'ON', 'OFF')")
      return query.call(connection, options, ...rest)
    }
  })
}

/** The first transaction at the level `globally serializable` checks that its server is no replica. */
export function readOnlyAsWord(interpreter: Interpreter): Promise<void> {
  const { app } = interpreter
  return withPool(app, answerWithWord, ({ resource, pool }) =>
    withConcordat(app, { decideIn: resource, table: 'worded_setting' }, async (concordat) => {
      // This creates the witness table, whose row `cleared` records that check for all later rounds.
      await concordat.transaction(() => pool.sql('do 0'))
      await pool.sql("delete from concordat_witness where gid = 'cleared'")
      await replied((reply) =>
        concordat.transaction({ isolation: 'globally serializable', attempts: 1 }, () =>
          pool.insert(interpreter.newRow(SIDE, reply, {}), 'query'),
        ),
      )
    }),
  )
}
