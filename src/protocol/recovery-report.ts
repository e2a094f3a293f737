import type { BranchId, Txid } from '../base/index.ts'

/** What an application can ask of recovery, whether its own process or a coordinator does the work. */
export interface RecoverySource {
  /** See `Concordat.oldestInDoubtMs`. */
  readonly oldestInDoubtMs: number
  /** See `Concordat.resolve`. */
  resolve(): Promise<ResolveReport>
}

/** The result of `Concordat.resolve()`. */
export interface ResolveReport {
  /** The number of branches that recovery committed during the call. */
  readonly committed: number
  readonly rolledBack: number
  /** The branches that are still prepared. Leaves out those that were prepared during the call. Coordinators list the oldest 1,000. */
  readonly inDoubt: readonly UnresolvedBranch[]
  /** The names of the databases and HTTP services whose branches could not be listed. */
  readonly unavailable: readonly string[]
  /** The number of old decisions and expired keys that it deleted. Coordinators delete their decisions by themselves. */
  readonly deleted: number
  /** What prevented it from finishing its work. */
  readonly problems: readonly RecoveryProblem[]
}

/** A prepared branch that recovery could not end. */
export interface UnresolvedBranch {
  readonly resource: string
  readonly txid: Txid
  readonly branch: BranchId
  /** How long it has been prepared, at least. MySQL and MariaDB don't record that, so there it counts from when recovery first saw it. */
  readonly ageMs: number
  /**
   * - `running`: its application is still committing it, or has stalled.
   * - `unavailable`: a database, service or store did not answer, or refused.
   * - `foreign`: it belongs to other decision tables or another log, or is older than their records. If no application has them, an
   *   operator must end it.
   * - `otherHistory`: the deciding database has failed over or was restored since. An operator must end it.
   */
  readonly reason: 'running' | 'unavailable' | 'foreign' | 'otherHistory'
}

/** Something that prevents recovery from finishing its work. */
export interface RecoveryProblem {
  /**
   * - `listing`: the database's prepared branches can't be listed.
   * - `finishing`: a decided branch can't be committed or rolled back.
   * - `undecidable`: a branch is `foreign` or `otherHistory`, so an operator must end it.
   * - `unknownDatabase`: decisions name a database that is not in `resources`.
   *
   * Only with a deciding database:
   *
   * - `inquiry`: the decision tables can't be read or written.
   * - `stalled`: the application of a branch has been committing it for more than a minute.
   * - `cleanUp`: old rows can't be deleted.
   * - `damaged`: the database has lost its part of committed transactions.
   */
  readonly kind:
    | 'listing'
    | 'inquiry'
    | 'finishing'
    | 'undecidable'
    | 'stalled'
    | 'unknownDatabase'
    | 'cleanUp'
    | 'damaged'
  /** The name of the database. */
  readonly resource: string
  /** Only with `undecidable` and `stalled`. */
  readonly txid?: Txid
  /** Only with `damaged`. */
  readonly txids?: readonly Txid[]
  /** The cause, and what to do. */
  readonly message: string
}
