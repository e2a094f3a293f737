import type { Performers } from '../performers.ts'
import { ABANDONED_OPERATIONS, ABANDONED_STATEMENTS } from './abandoned.ts'
import { SLOW_KILLS } from './kills.ts'
import { LOST_CONNECTIONS } from './lost-connections.ts'
import { CURSOR_LOOPS, SLOW_LOADS, SLOW_READERS } from './progress.ts'
import { QUEUED_PREPARES, SLOW_ROLLBACKS } from './rollbacks.ts'
import type { STREAM_SCENARIOS } from './rules.ts'
import { MYSQL2_STALLS, PG_STALLS, POSTGRES_JS_STALLS } from './stalls.ts'
import { PG_UNREADY } from './unready.ts'

export const STREAM_PERFORMERS: Performers<typeof STREAM_SCENARIOS> = {
  'pg-stall': PG_STALLS,
  'mysql2-stall': MYSQL2_STALLS,
  'postgres-js-stall': POSTGRES_JS_STALLS,
  'slow-reader': SLOW_READERS,
  'slow-load': SLOW_LOADS,
  'cursor-loop': CURSOR_LOOPS,
  'pg-unready': PG_UNREADY,
  'slow-rollback': SLOW_ROLLBACKS,
  'slow-kill': SLOW_KILLS,
  'queued-prepare': QUEUED_PREPARES,
  'abandoned-statement': ABANDONED_STATEMENTS,
  'abandoned-operation': ABANDONED_OPERATIONS,
  'lost-connection': LOST_CONNECTIONS,
}
