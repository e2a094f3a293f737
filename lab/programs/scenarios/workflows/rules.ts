import type { Rule } from '../rule.ts'

export const WORKFLOW_SCENARIOS = {} as const satisfies Record<string, Rule>
