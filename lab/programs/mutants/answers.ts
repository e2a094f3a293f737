import type { ProgramMutant } from './mutant.ts'

export const ANSWER_MUTANTS: readonly ProgramMutant[] = []
