import type { Rule } from '../rule.ts'

export const LIBRARY_SCENARIOS = {} as const satisfies Record<string, Rule>
