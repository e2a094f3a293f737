import type { Journal } from '../journal.ts'
import { OWNERS } from './checkout-model.ts'
import { type Audit, check, grouped } from './checks.ts'

/** What the databases hold at the end. */
export interface Sales {
  /** Of each of the `OWNERS`. */
  readonly executions: readonly (readonly { readonly id: string; readonly request: string }[])[]
  /** The sum of the items' counters. */
  readonly taken: number
}

/** @param journal the input of a call is its request, and the output is an execution. Each request was repeated until it succeeded */
export function checkCheckouts({ calls }: Journal<string, string>, { executions, taken }: Sales): Audit {
  const submitted = grouped(calls, ({ input }) => input)
  const stored = executions.map((rows) => grouped(rows, ({ request }) => request))
  const requests = new Set([submitted, ...stored].flatMap((each) => [...each.keys()]))
  const wrong = [...requests].flatMap((request) => {
    const returned = new Set(submitted.get(request)?.flatMap(({ output }) => output ?? []))
    const found = stored.map((rows) => rows.get(request)?.map(({ id }) => id) ?? [])
    if (returned.size === 1 && found.every((ids) => ids.length === 1 && returned.has(ids[0]!))) return []
    const places = found.map((ids, at) => `${OWNERS[at]} has [${ids}]`).join(', ')
    return `Checkout ${request} returned [${[...returned]}], but ${places}.`
  })
  if (taken !== requests.size) wrong.push(`${taken} items were taken for ${requests.size} checkouts.`)
  const interrupted = [...submitted.values()].filter((each) =>
    each.some(({ answer }) => answer === 'killed' || answer === 'unknown'),
  )
  return {
    checks: [check('checkouts', requests.size, wrong)],
    facts: [['checkouts that were repeated after a call without a definite answer', interrupted.length]],
  }
}
