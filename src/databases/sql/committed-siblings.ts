import { BRANCHES_MAX, type BranchId, type Clock, makeGid, waitAtMost } from '../../base/index.ts'
import type { WitnessEvidence } from '../../protocol/index.ts'
import type { BranchIdentity, PreparedBranches } from './prepared-branches.ts'

/** The branches of a transaction whose witness rows prove that they committed. Never rejects. */
export async function committedSiblings(
  databases: readonly { readonly name: string; readonly inDoubt: Pick<PreparedBranches, 'witnessed'> }[],
  { cluster, txid }: Omit<BranchIdentity, 'branch'>,
  clock: Clock,
  waitMs: number,
): Promise<WitnessEvidence> {
  const gids = Array.from({ length: BRANCHES_MAX }, (_, branch) => makeGid(cluster, txid, branch as BranchId))
  const asked = databases.map(async ({ name, inDoubt }) => {
    const rows = inDoubt.witnessed?.(gids).catch(() => undefined)
    return { name, witnessed: rows === undefined ? [] : await waitAtMost(clock, waitMs, rows) }
  })
  const answers = await Promise.all(asked)
  return {
    committed: answers.flatMap(({ name, witnessed = [] }) =>
      witnessed.map((gid) => ({ branch: gids.indexOf(gid), resource: name })),
    ),
    unread: answers.filter(({ witnessed }) => witnessed === undefined).map(({ name }) => name),
  }
}
