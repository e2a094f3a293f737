import type { Performers } from '../performers.ts'
import type { ANSWER_SCENARIOS } from './rules.ts'

export const ANSWER_PERFORMERS: Performers<typeof ANSWER_SCENARIOS> = {}
