import type { BranchRecord, ReportedBranch } from '../../protocol/index.ts'
import { DatabaseBranch } from './database-branch.ts'
import type { ServiceBranch } from './service-branch.ts'
import { StoreBranch } from './store-branch.ts'

/**
 * One participant's share of a running transaction. The client prepares and finishes a `DatabaseBranch` itself. The coordinators send
 * PREPARE and the decision to all others.
 */
export type Branch = DatabaseBranch | CoordinatedBranch

export type CoordinatedBranch = StoreBranch | ServiceBranch | JoinedBranch

/** A branch that a called service reported: its own, or one of a service that it called in turn. */
export interface JoinedBranch {
  readonly record: BranchRecord
}

export function joinedBranch(reported: ReportedBranch): JoinedBranch {
  return { record: { ...reported, vote: undefined, evidence: undefined } }
}

/** The branches in databases of this process. */
export function databasesIn(branches: readonly Branch[]): readonly DatabaseBranch[] {
  return branches.filter((branch) => branch instanceof DatabaseBranch)
}

/** Whether the branch is a `SessionBranch`: its statements run in this process. */
export function hasSession(branch: Branch): branch is DatabaseBranch | StoreBranch {
  return branch instanceof DatabaseBranch || branch instanceof StoreBranch
}

/** Whether the branch needs no decision. Only the coordinators know that of a branch in another process. */
export function hasEnded(branch: Branch): boolean {
  return hasSession(branch) && branch.hasEnded
}
