import type { Performers } from '../performers.ts'
import type { WORKFLOW_SCENARIOS } from './rules.ts'

export const WORKFLOW_PERFORMERS: Performers<typeof WORKFLOW_SCENARIOS> = {}
