import type { TransactionView } from '../../protocol/index.ts'
import type { Coordinator } from '../commit/index.ts'

/** Limit of the open transactions that are searched. */
const LOOKED_AT_MAX = 10_000

/**
 * Transactions with a heuristic branch. The coordinator lists finished ones with such a branch before all other
 * finished ones.
 */
export function heuristicsOf(coordinator: Pick<Coordinator, 'status' | 'list'>): readonly TransactionView[] {
  const { heuristicCount } = coordinator.status()
  if (heuristicCount === 0) return []
  const finished = coordinator.list({ state: 'completed', limit: heuristicCount })
  const open = coordinator.list({ limit: LOOKED_AT_MAX }).filter((each) => each.state !== 'completed')
  return [...finished, ...open].filter((each) => each.heuristics.length > 0)
}
