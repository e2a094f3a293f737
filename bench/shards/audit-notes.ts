import { isDeepStrictEqual } from 'node:util'
import { count } from '../lib/report.ts'
import { type Audit, NO_VIOLATIONS } from './audit.ts'

export function countsText(counts: Readonly<Record<string, number>>): string {
  const sorted = Object.entries(counts).sort(([, a], [, b]) => b - a)
  return sorted.map(([name, number]) => `${count(number)} \`${name}\``).join(', ') || 'none'
}

/** @throws Error if the audit has found a violation, so that no table is printed for such a run */
export function auditNotes({ violations, results, outcomes, leftToOperator }: Audit): readonly string[] {
  if (!isDeepStrictEqual(violations, NO_VIOLATIONS)) throw new Error(`the audit failed: ${JSON.stringify(violations)}`)
  return [
    `The audit passed. Transactions left to an operator: ${leftToOperator.length}.`,
    `Results of all transfers: ${countsText(results)}.`,
    `Answers of \`outcome()\`: ${countsText(outcomes)}.`,
  ]
}
