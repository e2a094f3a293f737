import { type Clock, parseGid, type Txid } from '../../../base/index.ts'
import { committedSiblings } from '../../../databases/sql/index.ts'
import type { WitnessEvidence } from '../../../protocol/index.ts'
import type { InDoubtBranch } from '../../admin-api/index.ts'

/** The maximum number of transactions to look up, because each takes a query in every database. */
const LOOKED_UP_MAX = 50

/**
 * Adds to each guarded branch what witness rows prove about its transaction. Evidence that does not arrive within
 * `waitMs` is omitted.
 */
export async function withCommittedSiblings<Branch extends InDoubtBranch>(
  branches: readonly Branch[],
  { resources, clock }: { readonly resources: Parameters<typeof committedSiblings>[0]; readonly clock: Clock },
  waitMs: number,
): Promise<readonly Branch[]> {
  const gids = new Map(branches.filter(({ guarded }) => guarded).map(({ txid, gid }) => [txid, gid]))
  if (gids.size === 0) return branches
  const found = new Map<Txid, WitnessEvidence>()
  const untilMs = clock.monotonicMs() + waitMs
  // Sequentially, because the resolver needs sessions from the same pools.
  for (const [txid, gid] of [...gids].slice(0, LOOKED_UP_MAX)) {
    const leftMs = untilMs - clock.monotonicMs()
    if (leftMs <= 0) break
    found.set(txid, await committedSiblings(resources, parseGid(gid)!, clock, leftMs))
  }
  return branches.map((each) => {
    const evidence = found.get(each.txid)
    return evidence === undefined
      ? each
      : { ...each, committedSiblings: evidence.committed, unreadWitnesses: evidence.unread }
  })
}
