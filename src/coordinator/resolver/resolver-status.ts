import type { OrphanCount } from './orphans.ts'

/** The resolver's status of one resource. */
export interface ResolverResourceStatus {
  readonly name: string
  /**
   * Prepared branches of this cluster at the last scan, minus those settled since. Young ones belong to running
   * transactions.
   * Undefined when that scan failed, and before the first.
   */
  readonly inDoubtCount: number | undefined
  /** How long the oldest of them has been prepared, as far as known; undefined when there is none. */
  readonly oldestMs: number | undefined
  /** Why the last scan failed; undefined when it succeeded. */
  readonly error: string | undefined
  /** How long scans have been failing. */
  readonly errorAgeMs: number | undefined
  /** How long ago the last scan began; undefined before the first. */
  readonly scanAgeMs: number | undefined
  /** The number of branches that the resolver has settled here. */
  readonly settledCount: number
  /** How long the latest of them had been in doubt, in ms. */
  readonly recentDoubtMs: readonly number[]
}

export interface ResolverStatus {
  /** True while this coordinator leads. A follower's values are those of its last leadership. */
  readonly running: boolean
  readonly resources: readonly ResolverResourceStatus[]
  /**
   * Participants of unacknowledged local branches without a configured resource: configure them, or settle these
   * branches manually.
   */
  readonly unconfigured: readonly { readonly participant: string; readonly branchCount: number }[]
  /** The resources with prepared branches that only an operator can end. */
  readonly orphans: readonly OrphanCount[]
}
