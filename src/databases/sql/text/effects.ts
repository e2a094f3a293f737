import type { SqlFacts } from './classify.ts'
import { callsOnlyHarmless, isQuery } from './plain-reads.ts'
import type { SqlStatement } from './sql-statement.ts'

/** What SQL does, as far as its text shows, weakest first. Only the database knows what `calls` did: it may be any of the others. */
const EFFECTS = ['reads', 'locks', 'calls', 'writes'] as const
export type Effect = (typeof EFFECTS)[number]

/** These write only through the code that they run, if they run any. */
const CONTROL = /^(?:set|savepoint|release|rollback|use|lock|close)$/
const INDIRECT = /^(?:declare|fetch|move|do|explain)$/

/** The strongest effect of a branch, after one more string. @param facts undefined if its SQL is unknown */
export function effectAfter(earlier: Effect, facts: SqlFacts | undefined): Effect {
  if (earlier === 'writes' || facts?.isPlainRead === true) return earlier
  const effects = facts === undefined ? ['calls'] : facts.readings.map(effectOf)
  if (facts?.affectsOthers === true) effects.push('locks')
  return EFFECTS.findLast((each) => each === earlier || effects.includes(each))!
}

function effectOf(statement: SqlStatement): Effect {
  if (INDIRECT.test(statement.verb)) return 'calls'
  if (!CONTROL.test(statement.verb) && !isQuery(statement)) return 'writes'
  return callsOnlyHarmless(statement) ? 'reads' : 'calls'
}
