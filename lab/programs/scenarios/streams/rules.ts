import type { Stack } from '../../matrix.ts'
import type { Rule } from '../rule.ts'

const usesPg = ({ driver }: Stack): boolean => driver === 'pg'
const usesMysql2 = ({ driver }: Stack): boolean => driver.startsWith('mysql2')
const usesPostgresJs = ({ driver }: Stack): boolean => driver === 'postgres-js'

export const STREAM_SCENARIOS = {
  /** A stream waits for a statement that waits for the stream. */
  'pg-stall': {
    isRequest: false,
    isPossible: usesPg,
    forms: ['cursor', 'unread-cursor', 'query-stream', 'copy-to', 'copy-from'],
  },
  'mysql2-stall': {
    isRequest: false,
    isPossible: usesMysql2,
    forms: ['stream', 'load', 'pause', 'idle-pause'],
  },
  'postgres-js-stall': {
    isRequest: false,
    isPossible: usesPostgresJs,
    forms: ['loop', 'full-buffer'],
  },
  /** A statement waits long for a stream that has not stalled. */
  'slow-reader': { isRequest: false, isPossible: usesPg, forms: ['queued', 'batch'] },
  'slow-load': { isRequest: false, isPossible: usesMysql2, forms: ['lock'] },
  /** A cursor of postgres.js does not occupy the connection. */
  'cursor-loop': { isRequest: false, isPossible: usesPostgresJs, forms: ['iterator', 'callback'] },
  /** A transaction fails while its session accepts no rollback. */
  'pg-unready': { isRequest: false, isPossible: usesPg, forms: ['copy-to', 'rows'] },
  /** Only the rollback reveals that a trigger's write has escaped. */
  'slow-rollback': { isRequest: false, isPossible: usesMysql2, forms: ['closed-stream', 'timeout'] },
  'slow-kill': {
    isRequest: true,
    isPossible: (stack) => usesMysql2(stack) && stack.orm === 'no-orm',
    forms: ['stream', 'reset', 'unanswered', 'missed', 'timeout', 'service', 'shared'],
  },
  'queued-prepare': { isRequest: true, isPossible: usesMysql2, forms: ['closed-stream'] },
  /** A transaction aborts while the server runs one of its statements. */
  'abandoned-statement': { isRequest: false, isPossible: ({ server }) => server !== 'mongodb', forms: ['lock'] },
  'abandoned-operation': {
    isRequest: true,
    isPossible: ({ server, orm }) => server === 'mongodb' && orm === 'no-orm',
    forms: ['free-pool', 'full-pool'],
  },
  /** A pool of postgres.js loses or closes a connection. */
  'lost-connection': {
    isRequest: true,
    isPossible: (stack) => usesPostgresJs(stack) && stack.orm === 'no-orm',
    forms: ['types', 'silent', 'replaced', 'idle', 'ended'],
  },
} as const satisfies Record<string, Rule>
