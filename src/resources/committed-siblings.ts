import { BRANCHES_MAX, type BranchId, type Clock, makeGid, type Sibling, waitAtMost } from '../base/index.ts'
import type { BranchIdentity, PreparedBranches } from './prepared-branches.ts'

/** The branches of a transaction whose witness rows prove that they committed. A database that fails or is late proves nothing. */
export async function committedSiblings(
  databases: readonly { readonly name: string; readonly inDoubt: Pick<PreparedBranches, 'witnessed'> }[],
  { cluster, txid }: Omit<BranchIdentity, 'branch'>,
  clock: Clock,
  waitMs: number,
): Promise<readonly Sibling[]> {
  const gids = Array.from({ length: BRANCHES_MAX }, (_, branch) => makeGid(cluster, txid, branch as BranchId))
  const found = databases.map(async ({ name, inDoubt }) => {
    const asked = inDoubt.witnessed?.(gids).catch(() => undefined)
    const witnessed = (asked && (await waitAtMost(clock, waitMs, asked))) ?? []
    return witnessed.map((gid) => ({ branch: gids.indexOf(gid), resource: name }))
  })
  return (await Promise.all(found)).flat()
}
