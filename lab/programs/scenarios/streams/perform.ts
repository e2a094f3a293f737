import type { Performers } from '../performers.ts'
import type { STREAM_SCENARIOS } from './rules.ts'

export const STREAM_PERFORMERS: Performers<typeof STREAM_SCENARIOS> = {}
