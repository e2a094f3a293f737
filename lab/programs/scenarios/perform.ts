import type { Context, Interpreter } from '../interpreter.ts'
import { ANSWER_PERFORMERS } from './answers/perform.ts'
import { CUSTOM_POOL } from './custom-pool.ts'
import { LENIENT } from './lenient.ts'
import { LIBRARY_PERFORMERS } from './libraries/perform.ts'
import { minified } from './minified.ts'
import type { Scenario } from './operations.ts'
import { OUTLIVING } from './outliving.ts'
import type { Perform } from './performers.ts'
import { SHARED_OUTBOX } from './shared-outbox.ts'
import { STREAM_PERFORMERS } from './streams/perform.ts'
import { transactional } from './transactional.ts'
import { WORKFLOW_PERFORMERS } from './workflows/perform.ts'

const PERFORMERS: Record<string, Record<string, Perform>> = {
  ...ANSWER_PERFORMERS,
  ...LIBRARY_PERFORMERS,
  ...STREAM_PERFORMERS,
  ...WORKFLOW_PERFORMERS,
}

export function performScenario(interpreter: Interpreter, scenario: Scenario, context: Context): Promise<unknown> {
  switch (scenario.name) {
    case 'transactional':
      return transactional(interpreter, scenario.form, context)
    case 'lenient':
      return LENIENT[scenario.form](interpreter, context)
    case 'custom-pool':
      return CUSTOM_POOL[scenario.form](interpreter)
    case 'shared-outbox':
      return SHARED_OUTBOX[scenario.form](interpreter)
    case 'minified':
      return minified(interpreter)
    case 'outliving':
      return OUTLIVING[scenario.form](interpreter)
    default:
      return PERFORMERS[(scenario as Scenario).name]![(scenario as Scenario).form]!(interpreter, context)
  }
}
