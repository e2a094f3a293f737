import type { ReportedBranch } from '../../base/index.ts'
import type { BranchRecord } from '../../coordinator/ledger/index.ts'
import type { Branch } from './branch.ts'

/** A branch that a called service reported: its own, or one of a service that it called in turn. */
export class JoinedBranch implements Branch {
  readonly record: BranchRecord

  constructor(reported: ReportedBranch) {
    this.record = { ...reported, vote: undefined, evidence: undefined }
  }
}
