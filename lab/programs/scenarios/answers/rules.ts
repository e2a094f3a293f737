import type { Rule } from '../rule.ts'

export const ANSWER_SCENARIOS = {} as const satisfies Record<string, Rule>
