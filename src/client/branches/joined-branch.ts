import type { BranchRecord, ReportedBranch } from '../../protocol/index.ts'
import type { Branch } from './branch.ts'

/** A branch that a called service reported: its own, or one of a service that it called in turn. */
export class JoinedBranch implements Branch {
  readonly record: BranchRecord

  constructor(reported: ReportedBranch) {
    this.record = { ...reported, vote: undefined, evidence: undefined }
  }
}
