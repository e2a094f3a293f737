import type { Performers } from '../performers.ts'
import type { ANSWER_SCENARIOS } from './rules.ts'
import { FATAL, GUARD, revokedReaderCheck, SESSION } from './sessions.ts'
import { UNCLEAR, unreachable } from './unclear.ts'

export const ANSWER_PERFORMERS: Performers<typeof ANSWER_SCENARIOS> = {
  unclear: UNCLEAR,
  unreachable: { commit: unreachable },
  fatal: FATAL,
  session: SESSION,
  'reader-check': { revoked: revokedReaderCheck },
  guard: GUARD,
}
