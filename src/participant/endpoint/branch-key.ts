import { type BranchId, type ClusterId, makeGid, type Txid } from '../../base/index.ts'

/** Identifies a branch; every handler gets it. */
export interface BranchKey {
  readonly txid: Txid
  readonly branch: BranchId
  /**
   * Cluster, txid and branch in one string of at most 56 plain characters. Store the branch's pending changes under it.
   */
  readonly gid: string
}

export function branchKey(cluster: ClusterId, txid: Txid, branch: BranchId): BranchKey {
  return { txid, branch, gid: makeGid(cluster, txid, branch) }
}
