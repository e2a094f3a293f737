import { ANSWER_MUTANTS } from './answers.ts'
import { CONNECTION_MUTANTS } from './connections.ts'
import { CONTEXT_MUTANTS } from './context.ts'
import { ENTITY_MUTANTS } from './entities.ts'
import { ESCAPE_MUTANTS } from './escapes.ts'
import { LIBRARY_MUTANTS } from './libraries.ts'
import { MONGOOSE_MUTANTS } from './mongoose.ts'
import type { ProgramMutant } from './mutant.ts'
import { NESTING_MUTANTS } from './nesting.ts'
import { SCENARIO_MUTANTS } from './scenarios.ts'
import { SESSION_MUTANTS } from './sessions.ts'
import { STREAM_MUTANTS } from './streams.ts'
import { WORKFLOW_MUTANTS } from './workflows.ts'

export const MUTANTS: readonly ProgramMutant[] = [
  ...ENTITY_MUTANTS,
  ...NESTING_MUTANTS,
  ...ESCAPE_MUTANTS,
  ...CONNECTION_MUTANTS,
  ...CONTEXT_MUTANTS,
  ...SESSION_MUTANTS,
  ...MONGOOSE_MUTANTS,
  ...SCENARIO_MUTANTS,
  ...ANSWER_MUTANTS,
  ...LIBRARY_MUTANTS,
  ...STREAM_MUTANTS,
  ...WORKFLOW_MUTANTS,
]
