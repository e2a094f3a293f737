import type { ProgramMutant } from './mutant.ts'

export const LIBRARY_MUTANTS: readonly ProgramMutant[] = []
