import type { Context, Interpreter } from '../interpreter.ts'
import { ANSWER_PERFORMERS } from './answers/perform.ts'
import { BLUEBIRD } from './bluebird.ts'
import { CUSTOM_POOL } from './custom-pool.ts'
import { LIBRARY_PERFORMERS } from './libraries/perform.ts'
import { LOST_SESSION, lostAfterView } from './lost-session.ts'
import { minified } from './minified.ts'
import { NOTIFICATION } from './notification.ts'
import type { SCENARIOS, Scenario } from './operations.ts'
import { OUTLIVING } from './outliving.ts'
import type { Perform, Performers } from './performers.ts'
import { secondCopy } from './second-copy.ts'
import { SHARED_OUTBOX } from './shared-outbox.ts'
import { STREAM_PERFORMERS } from './streams/perform.ts'
import { transactional } from './transactional.ts'
import { readOnlyAsWord } from './worded-setting.ts'
import { WORKFLOW_PERFORMERS } from './workflows/perform.ts'

const PERFORMERS: Performers<Omit<typeof SCENARIOS, 'transactional'>> = {
  'custom-pool': CUSTOM_POOL,
  'shared-outbox': SHARED_OUTBOX,
  minified: { thrown: minified },
  outliving: OUTLIVING,
  'lost-session': LOST_SESSION,
  'lost-reader': { view: lostAfterView },
  notification: NOTIFICATION,
  bluebird: BLUEBIRD,
  'second-copy': { outbox: secondCopy },
  'worded-setting': { 'read-only': readOnlyAsWord },
  ...ANSWER_PERFORMERS,
  ...LIBRARY_PERFORMERS,
  ...STREAM_PERFORMERS,
  ...WORKFLOW_PERFORMERS,
}

export function performScenario(interpreter: Interpreter, scenario: Scenario, context: Context): Promise<unknown> {
  if (scenario.name === 'transactional') return transactional(interpreter, scenario.form, context)
  const forms: Readonly<Record<string, Perform>> = PERFORMERS[scenario.name]
  return forms[scenario.form]!(interpreter, context)
}
