import { isExecution, slotOf } from '../../base/index.ts'
import { type BranchRecord, executionName, type ReportedBranch } from '../../protocol/index.ts'
import type { RemoteBranch } from '../deciding-database/services/remote-branch.ts'
import { DatabaseBranch } from './database-branch.ts'
import type { ServiceBranch } from './service-branch.ts'
import { StoreBranch } from './store-branch.ts'

/**
 * One participant's share of a running transaction. The client prepares and finishes a `DatabaseBranch` itself. The coordinators send
 * PREPARE and the decision to all others. Without coordinators, the client does that through a `RemoteBranch`.
 */
export type Branch = DatabaseBranch | CoordinatedBranch

export type CoordinatedBranch = StoreBranch | ServiceBranch | JoinedBranch

/** A branch that a called service reported: its own, or one of a service that it called in turn. */
export interface JoinedBranch {
  readonly record: BranchRecord
  readonly reported: ReportedBranch
  readonly remote: RemoteBranch | undefined
}

export function joinedBranch(reported: ReportedBranch, remote: RemoteBranch | undefined): JoinedBranch {
  const { branch, kind, evidence } = reported
  const participant = isExecution(branch) ? executionName(branch, reported.participant) : reported.participant
  const record = { branch: slotOf(branch), kind: kind === 'kv' ? kind : 'service', participant, evidence } as const
  return { record: remote?.record ?? { ...record, vote: undefined }, reported, remote }
}

/** The branches in services that wait for a decision from this process. */
export function remotesIn(branches: readonly Branch[]): readonly RemoteBranch[] {
  return branches.flatMap((branch) => (!hasSession(branch) && branch.remote?.isInDoubt === true ? branch.remote : []))
}

/** The branches in databases of this process. */
export function databasesIn(branches: readonly Branch[]): readonly DatabaseBranch[] {
  return branches.filter((branch) => branch instanceof DatabaseBranch)
}

/** Whether the branch is a `SessionBranch`: its statements run in this process. */
export function hasSession(branch: Branch): branch is DatabaseBranch | StoreBranch {
  return branch instanceof DatabaseBranch || branch instanceof StoreBranch
}

/** Whether the branch needs no decision. Of a branch that coordinators end, only they know that. */
export function hasEnded(branch: Branch): boolean {
  return hasSession(branch) ? branch.hasEnded : branch.remote?.isInDoubt === false
}
