import type { Performers } from '../performers.ts'
import type { LIBRARY_SCENARIOS } from './rules.ts'

export const LIBRARY_PERFORMERS: Performers<typeof LIBRARY_SCENARIOS> = {}
