import type { Context, Interpreter } from '../interpreter.ts'
import { CUSTOM_POOL } from './custom-pool.ts'
import { LENIENT } from './lenient.ts'
import { minified } from './minified.ts'
import type { Scenario } from './operations.ts'
import { OUTLIVING } from './outliving.ts'
import { SHARED_OUTBOX } from './shared-outbox.ts'
import { transactional } from './transactional.ts'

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
  }
}
