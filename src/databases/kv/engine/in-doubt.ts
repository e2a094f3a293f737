import type { BranchId, Txid } from '../../../base/index.ts'
import { isDataKey } from './keys.ts'
import type { PreparedRow } from './records.ts'

/** A branch that voted commit and waits for the decision. */
export interface KvInDoubtBranch {
  readonly txid: Txid
  readonly branch: BranchId
  /** The time of its vote in ms since 1970, for display only. */
  readonly preparedAtMs: number
  /** The number of keys that it will change. */
  readonly keys: number
  /** The number of its locks, on keys and ranges. */
  readonly locks: number
  /** The first 20 transactions that wait for it directly. */
  readonly blocks: readonly Txid[]
  /** The number of transactions that wait for it directly. */
  readonly blocksCount: number
}

/** Keeps a status small enough for a frame. */
const BLOCKS_MAX = 20

export function inDoubtBranch(row: PreparedRow, waiters: readonly Txid[]): KvInDoubtBranch {
  const { txid, branch, preparedAtMs, locks, effects } = row
  const keys = effects.filter(({ key }) => isDataKey(key)).length
  const blocks = waiters.slice(0, BLOCKS_MAX)
  return { txid, branch, preparedAtMs, keys, locks: locks.length, blocks, blocksCount: waiters.length }
}
