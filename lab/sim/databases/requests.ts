import type { Gid } from '../../../src/base/index.ts'
import type { Evidence, PhaseTwoVerb, SettleResult } from '../../../src/databases/sql/index.ts'
import type { Row } from './store/index.ts'

/** Requests of applications. */
export type Statement =
  | { readonly kind: 'read'; readonly table: string; readonly key: string | number; readonly isLocked: boolean }
  | {
      readonly kind: 'add'
      readonly table: string
      readonly key: string | number
      readonly column: string
      readonly by: number
    }
  | { readonly kind: 'insert'; readonly table: string; readonly row: Row }
  /** Writes or removes the row of a key, whether there is one or not. */
  | { readonly kind: 'put'; readonly table: string; readonly key: string | number; readonly row: Row | undefined }
  | { readonly kind: 'scan'; readonly table: string }
  /** A statement that every database refuses, as if it contained a wrong name. */
  | { readonly kind: 'nonsense' }

/** Requests of the adapter: the steps of a branch, and the resolver's questions. */
export type BranchRequest =
  | { readonly kind: 'begin' }
  /** Until the transaction ends: how long its session may be idle, and a statement may wait for a lock. */
  | { readonly kind: 'limit'; readonly idleMs: number; readonly lockMs?: number }
  | { readonly kind: 'prepare'; readonly gid: Gid }
  /** One-phase commit. */
  | { readonly kind: 'commit' }
  | { readonly kind: 'rollBack' }
  | { readonly kind: 'settle'; readonly gid: Gid; readonly verb: PhaseTwoVerb }
  | { readonly kind: 'list' }
  | { readonly kind: 'evidence'; readonly gid: Gid; readonly token: string | undefined }
  /** Removes the witness rows of transactions that began earlier. */
  | { readonly kind: 'forget'; readonly beforeMs: number }

export type DatabaseRequest = Statement | BranchRequest

/** The result of each kind of request. */
export interface RequestResults {
  /** Undefined when there is no such row. */
  readonly read: Row | undefined
  readonly add: undefined
  readonly insert: undefined
  readonly put: undefined
  /** All rows, in no particular order. */
  readonly scan: readonly Row[]
  readonly nonsense: undefined
  readonly begin: undefined
  readonly limit: undefined
  /** Undefined when the transaction was rolled back instead, because a statement had failed. */
  readonly prepare: { readonly token: string | undefined } | undefined
  /** False when the transaction was rolled back instead. */
  readonly commit: boolean
  readonly rollBack: undefined
  readonly settle: SettleResult['kind']
  readonly list: readonly PreparedListing[]
  readonly evidence: Evidence
  readonly forget: undefined
}

/** A prepared branch as a database lists it. */
export interface PreparedListing {
  readonly gid: Gid
  readonly ageMs: number | undefined
  /** See `SimDatabase.tokenOf`. */
  readonly token: string | undefined
}
