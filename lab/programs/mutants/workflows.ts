import type { ProgramMutant } from './mutant.ts'

export const WORKFLOW_MUTANTS: readonly ProgramMutant[] = []
