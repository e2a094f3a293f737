import type { Rule } from '../rule.ts'

export const STREAM_SCENARIOS = {} as const satisfies Record<string, Rule>
