// A scenario is a fixed sequence of calls that needs one library or changes the application's configuration. Its program runs alone.
import type { Stack } from '../matrix.ts'
import type { Hazard, Side } from '../program.ts'

interface Rule {
  /** Whether it begins its own transactions. Otherwise it runs among the ordinary operations of one. */
  readonly isRequest: boolean
  readonly isPossible: (stack: Stack, isStrict: boolean) => boolean
  readonly forms: readonly string[]
}

const isPg = ({ driver, orm }: Stack): boolean => driver === 'pg' && orm === 'no-orm'
const isStrictPg = (stack: Stack, isStrict: boolean): boolean => isStrict && isPg(stack)

export const SCENARIOS = {
  /** A method of typeorm-transactional. */
  transactional: {
    isRequest: false,
    isPossible: ({ orm }) => orm === 'typeorm',
    forms: ['lock', 'subscriber', 'caught', 'caught-in-nested', 'serializable', 'REQUIRES_NEW', 'NOT_SUPPORTED'],
  },
  /** What only `strict` forbids. */
  lenient: {
    isRequest: false,
    isPossible: (stack, isStrict) => !isStrict && isPg(stack),
    forms: ['guest', 'audit'],
  },
  'custom-pool': { isRequest: true, isPossible: isPg, forms: ['acquire', 'release', 'subclass'] },
  /** Another application shares the database of an outbox. Without `strict`, a missing option only causes a warning. */
  'shared-outbox': { isRequest: true, isPossible: isStrictPg, forms: ['waitFor', 'forgotten', 'name'] },
  minified: { isRequest: true, isPossible: isStrictPg, forms: ['thrown'] },
  /** An object of MongoDB outlives its attempt. */
  outliving: {
    isRequest: true,
    isPossible: ({ server, orm }) => server === 'mongodb' && orm === 'no-orm',
    forms: ['cursor', 'document'],
  },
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
