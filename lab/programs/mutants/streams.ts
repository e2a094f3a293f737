import type { ProgramMutant } from './mutant.ts'

export const STREAM_MUTANTS: readonly ProgramMutant[] = []
