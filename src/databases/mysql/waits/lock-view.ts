import type { LockView, LockWait } from '../../sql/index.ts'
import { isDenied } from '../errors.ts'
import { NO_LIMIT, PLAIN_ROLLBACK } from '../own-statements.ts'
import type { Run } from '../shapes.ts'
import { allMysqlWaits } from './lock-waits.ts'

/**
 * InnoDB refreshes its copy of the transactions and their waits only when no session has read it for 100 ms. A few processes that read it
 * independently would see the same state forever. So all of them read at the multiples of this time on the server's clock.
 */
const SLOT_MS = 250

const CLOCK = `SELECT TIMESTAMPDIFF(MICROSECOND, '2020-01-01', UTC_TIMESTAMP(6)) DIV 1000 AS now, VERSION() AS version,
  @@performance_schema AS has_schema LIMIT 1`

/** A notice is a comment in a statement that sleeps, which the process list shows. */
const NOTICE = 'DO /* concordat waits '
const NOTICES = `SELECT info AS info FROM information_schema.processlist WHERE info LIKE '${NOTICE}%' ${NO_LIMIT}`

const SCHEMA_OFF = 'performance_schema is off'

export function mysqlLockView(inSession: <T>(work: (run: Run) => Promise<T>) => Promise<T>): LockView {
  return {
    async plan(delayMs) {
      const [{ now, version, has_schema } = {}] = await inSession((run) => run(CLOCK))
      const onMariadb = /mariadb/i.test(String(version))
      if (!onMariadb && Number(has_schema) === 0) throw new Error(SCHEMA_OFF)
      const slot = Math.ceil((Number(now) + delayMs) / SLOT_MS)
      return { delayMs: slot * SLOT_MS - Number(now), read: () => inSession((run) => waitsIn(slot, run, onMariadb)) }
    },
    post: (words, durationMs) =>
      inSession(async (run) => void (await run(`${NOTICE}${words.join(',')} */ SLEEP(${durationMs / 1_000})`))),
    notices: () => inSession(async (run) => (await run(NOTICES)).map(({ info }) => wordsIn(String(info)))),
    adviceOn({ message, cause }) {
      if (message === SCHEMA_OFF) return 'Set performance_schema to ON and restart MySQL'
      return isDenied(cause) ? 'Grant its user PROCESS, and in MySQL also SELECT on performance_schema.*' : undefined
    },
  }
}

/**
 * Another program may still keep the copy from being refreshed, and old waits between sessions that now run other transactions could look
 * like a deadlock. The copy includes the statement that caused it, if that ran in a transaction. So it is new if it has this slot's mark.
 */
async function waitsIn(slot: number, run: Run, onMariadb: boolean): Promise<readonly LockWait[] | undefined> {
  await run('START TRANSACTION WITH CONSISTENT SNAPSHOT')
  const marked = await run(
    `SELECT 1 FROM information_schema.innodb_trx WHERE trx_query LIKE '%concordat slot ${slot}.%' LIMIT 1`,
  ).finally(() => run(PLAIN_ROLLBACK))
  return marked.length === 0 ? undefined : allMysqlWaits(run, onMariadb)
}

function wordsIn(statement: string): readonly number[] {
  return statement.slice(NOTICE.length).split(' ', 1).join().split(',').map(Number)
}
