import type { Performers } from '../performers.ts'
import { BROKER } from './brokers.ts'
import { DROPPED_HOOK, LATE_HOOK } from './hooks.ts'
import { CALL_KEYS, KEY_TABLE } from './keys.ts'
import { MAINTENANCE } from './maintenance.ts'
import { MISSING_PUBLISHER, ORACLE_MODE } from './outboxes.ts'
import { BLOCKED_CALL, FOREIGN_HANDLE, OVERLAPPING_CALL } from './overlapping-call.ts'
import type { WORKFLOW_SCENARIOS } from './rules.ts'
import { OMITTED_COLUMN, REPEATED_EVENT, SHORT_KEEP, SLOW_INSERT } from './sagas.ts'

export const WORKFLOW_PERFORMERS: Performers<typeof WORKFLOW_SCENARIOS> = {
  'call-keys': CALL_KEYS,
  'key-table': KEY_TABLE,
  broker: BROKER,
  maintenance: MAINTENANCE,
  'overlapping-call': OVERLAPPING_CALL,
  'blocked-call': BLOCKED_CALL,
  'foreign-handle': FOREIGN_HANDLE,
  'omitted-column': OMITTED_COLUMN,
  'repeated-event': REPEATED_EVENT,
  'short-keep': SHORT_KEEP,
  'oracle-mode': ORACLE_MODE,
  'slow-insert': SLOW_INSERT,
  'missing-publisher': MISSING_PUBLISHER,
  'late-hook': LATE_HOOK,
  'dropped-hook': DROPPED_HOOK,
}
