import { creditedPostgres } from '../peers/credited-database.ts'
import { withDecisionRow } from '../peers/decision-row.ts'
import type { Shared, Transfers } from './rows.ts'

/** The hand-written counterpart of a deciding database, as in `peers`. */
export async function openRows({ pools: [left, right] }: Shared): Promise<Transfers<'decisionRow'>> {
  return { byHandRow: await withDecisionRow(left, creditedPostgres(right)) }
}
