import { type Journal, ROLLED_BACK } from '../journal.ts'
import { type Audit, check, grouped } from './checks.ts'

/** What the databases hold at the end. An execution is one run of a request's callback, and has an id of its own. */
export interface Effects {
  /** Of PostgreSQL and of MariaDB. */
  readonly executions: readonly (readonly { readonly id: string; readonly request: string }[])[]
  /** The execution that each processed message named. */
  readonly deliveries: readonly string[]
}

/** @param journal the input of a call is its request, and the output is an execution */
export function checkExactlyOnce({ calls, redeliveries }: Journal<string, string>, effects: Effects): Audit {
  const rows = grouped(effects.executions.flat(), ({ id }) => id)
  const executions = [...rows.values()].map(([row]) => row!)
  const submitted = grouped(calls, ({ input }) => input)
  const repeated = [...submitted.values()].filter(({ length }) => length > 1)
  const twice = [...grouped(executions, ({ request }) => request)]
    .filter(([, { length }]) => length > 1)
    .map(([request, { length }]) => `Request ${request} took effect ${length} times.`)

  const returned = calls.filter(({ answer }) => answer === 'ok')
  const wrong = returned.flatMap(({ input, output }) => {
    const earliest = submitted.get(input)!.find(({ answer }) => answer === 'ok')!.output
    if (output !== earliest) return `Request ${input} returned both ${earliest} and ${output}.`
    const found = rows.get(String(output))?.filter(({ request }) => request === input).length ?? 0
    return found === 2 ? [] : `Request ${input} returned ${output}, which ${found} of the 2 databases have.`
  })

  const processed = grouped(effects.deliveries, (id) => id)
  const lost = executions
    .filter(({ id }) => !processed.has(id))
    .map(({ id }) => `The message of ${id} was never processed.`)
  const duplicated = [...processed]
    .filter(([, { length }]) => length > 1)
    .map(([id, { length }]) => `The message of ${id} was processed ${length} times.`)
  const uncommitted = [...processed.keys()]
    .filter((id) => !rows.has(id))
    .map((id) => `The message of ${id} was processed, but its transaction did not commit.`)

  return {
    checks: [
      check('once', repeated.length, twice),
      check('result', returned.length, wrong),
      check('delivered', executions.length, lost),
      check('deduplicated', redeliveries, duplicated),
      check('withheld', calls.filter(({ error }) => error === ROLLED_BACK).length, uncommitted),
    ],
    facts: [
      ['distinct requests', submitted.size],
      [
        'requests that were repeated after a call without a definite answer',
        repeated.filter((each) => each.slice(0, -1).some(({ answer }) => answer === 'killed' || answer === 'unknown'))
          .length,
      ],
    ],
  }
}
