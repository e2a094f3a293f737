// A scenario is a fixed sequence of calls that needs one library or changes the application's configuration. Its program runs alone.
import type { Hazard, Side } from '../program.ts'
import { ANSWER_SCENARIOS } from './answers/rules.ts'
import { LIBRARY_SCENARIOS } from './libraries/rules.ts'
import { isMysql2, isPg, type Rule } from './rule.ts'
import { STREAM_SCENARIOS } from './streams/rules.ts'
import { WORKFLOW_SCENARIOS } from './workflows/rules.ts'

export const SCENARIOS = {
  /** A method of typeorm-transactional. */
  transactional: {
    isRequest: false,
    isPossible: ({ orm }) => orm === 'typeorm',
    forms: ['lock', 'subscriber', 'caught', 'caught-in-nested', 'serializable', 'REQUIRES_NEW', 'NOT_SUPPORTED'],
  },
  'custom-pool': { isRequest: true, isPossible: isPg, forms: ['acquire', 'release', 'subclass'] },
  /** Another application shares the database of an outbox. */
  'shared-outbox': { isRequest: true, isPossible: isPg, forms: ['waitFor', 'name'] },
  minified: { isRequest: true, isPossible: isPg, forms: ['thrown'] },
  /** A cursor of MongoDB outlives its attempt. */
  outliving: {
    isRequest: true,
    isPossible: ({ server, orm }) => server === 'mongodb' && orm === 'no-orm',
    forms: ['cursor'],
  },
  'lost-session': {
    isRequest: true,
    isPossible: isMysql2,
    forms: ['table-in-literal', 'execute-in-literal', 'namesake', 'use', 'view'],
  },
  /** A plain read would escape before the connection is lost. */
  'lost-reader': { isRequest: true, isPossible: isMysql2, forms: ['view'] },
  /** A branch seems to have only read, but its function has sent a notification. */
  notification: { isRequest: true, isPossible: isPg, forms: ['direct', 'joined'] },
  bluebird: {
    isRequest: true,
    isPossible: ({ server }) => server !== 'mongodb',
    forms: [
      'resolved',
      'mapped',
      'callback',
      'rejected',
      'proxy',
      'synchronous',
      'disposer',
      'late',
      'alias',
      'copy',
      'copy-lazy',
      'copy-coroutine',
      'copy-first-coroutine',
      'old-copy',
      'library-namesake',
      'queue-namesake',
      'util-namesake',
    ],
  },
  'second-copy': { isRequest: true, isPossible: isMysql2, forms: ['outbox'] },
  'worded-setting': { isRequest: true, isPossible: isMysql2, forms: ['read-only'] },
  ...ANSWER_SCENARIOS,
  ...LIBRARY_SCENARIOS,
  ...STREAM_SCENARIOS,
  ...WORKFLOW_SCENARIOS,
} as const satisfies Record<string, Rule>

export type ScenarioHazard = keyof typeof SCENARIOS
export const SCENARIO_HAZARDS = Object.keys(SCENARIOS) as readonly ScenarioHazard[]
export const isScenarioHazard = (hazard: Hazard | undefined): hazard is ScenarioHazard =>
  SCENARIO_HAZARDS.some((each) => each === hazard)

export type FormOf<Name extends ScenarioHazard> = (typeof SCENARIOS)[Name]['forms'][number]

/** It always uses `a`, which has the cell's stack. */
export type Scenario = {
  [Name in ScenarioHazard]: { readonly kind: 'scenario'; readonly name: Name; readonly form: FormOf<Name> }
}[ScenarioHazard]

export const SIDE: Side = 'a'
