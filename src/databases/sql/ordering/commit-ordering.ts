// The level `globally serializable` is commitment ordering (Raz, VLDB 1992): if two transactions conflict in a database, the first one
// ends there before the second one prepares. Then the order of the decisions is a serial order (P12 in docs/internals/design.md).

/** The level that holds across databases. */
export const GLOBALLY_SERIALIZABLE = 'globally serializable'

/** A database that can commit conflicting transactions in the order of their conflicts. */
export interface CommitOrdering {
  /**
   * Resolves when a branch at this level may begin. The caller holds no session of this database.
   *
   * @throws ResourceMisconfiguredError, ResourceUnavailableError
   */
  admit(signal: { readonly aborted: boolean }): Promise<void> | undefined
  /** Whether a transaction keeps writers out; see `OrderingRequest`. Never rejects. */
  excludesWriters?(): Promise<boolean>
  /** Removes what this process keeps in the database for the level. Never rejects. */
  release?(): Promise<void>
}

/** Asks for a branch at this level. */
export interface OrderingRequest {
  /** If defined, other transactions at this level can't commit writes in the database while the branch lasts, at most this long. */
  readonly excludesWritersMs: number | undefined
}

/** A branch at this level. If it has sent a statement, it never votes read-only: its reads must stay protected until the decision. */
export interface OrderedBranch {
  /** Call it between `seal` and the first step of the commit. @throws ResourceUnavailableError, or what the driver threw */
  ready(): Promise<void> | undefined
  /** Whether it is known to have written. False in a database where readers and writers wait for each other's locks. */
  readonly hasWritten: boolean
  /** `conflict`: the database refused it because of another transaction's write. `excluded`: a reader kept it out. */
  readonly refusal: 'conflict' | 'excluded' | undefined
}

/** How often a fence is checked, and for how long before the branch is refused. */
export const FENCE = { pollMs: 50, patienceMs: 5_000 } as const

export const FENCED =
  'its server has restarted or failed over, and branches that were prepared before that have lost their read locks. ' +
  `Transactions at the level '${GLOBALLY_SERIALIZABLE}' resume when those have ended; concordat in-doubt lists them`
