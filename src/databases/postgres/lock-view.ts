import type { LockView } from '../sql/index.ts'
import type { Run } from './driver.ts'
import { sqlStateOf } from './errors.ts'
import { allPostgresWaits } from './lock-waits.ts'

// A notice is a set of shared advisory locks, one for each word: the first key is the word's position, and the second its value. Every user
// sees them in pg_locks, and they end with the statement. The text of a statement would be cut off after 1,024 bytes, and be hidden from
// other roles. A notice has about ten words for each session of its poster, and the lock table has room for 64 locks of each.

/** "cd", and 16 bits for the position. */
const FIRST_KEY = 0x6364_0000
const LAST_KEY = 0x6364_ffff

const NOTICES = `SELECT string_agg(objid::text, ',' ORDER BY classid) AS words FROM pg_locks
  WHERE locktype = 'advisory' AND objsubid = 2 AND classid BETWEEN ${FIRST_KEY} AND ${LAST_KEY} GROUP BY pid`

/** insufficient_privilege and undefined_function. */
const REFUSED = new Set(['42501', '42883'])

export function postgresLockView(inSession: <T>(work: (run: Run) => Promise<T>) => Promise<T>): LockView {
  return {
    plan: (delayMs) => ({ delayMs, read: () => inSession(allPostgresWaits) }),
    post: (words, durationMs) => inSession(async (run) => void (await run(posting(words, durationMs)))),
    notices: () => inSession(async (run) => (await run(NOTICES)).rows.map(({ words }) => numbersIn(words))),
    adviceOn: ({ cause }) =>
      cause !== undefined && REFUSED.has(sqlStateOf(cause) ?? '')
        ? 'Let its user read pg_locks, and call pg_blocking_pids, pg_sleep and pg_try_advisory_xact_lock_shared'
        : undefined,
  }
}

/** The statements of one string are one transaction. */
function posting(words: readonly number[], durationMs: number): string {
  return `SELECT count(pg_try_advisory_xact_lock_shared(${FIRST_KEY} + place::int, word)) AS concordat_waits
    FROM unnest('{${words.map((word) => word | 0).join(',')}}'::int[]) WITH ORDINALITY AS notice(word, place);
    SELECT pg_sleep(${durationMs / 1_000})::text`
}

function numbersIn(list: unknown): readonly number[] {
  return String(list).split(',').map(Number)
}
