/** What clients, coordinators and participants say to each other: votes, outcomes, requests, tickets, Raft messages. */
export type { BranchTicket } from './branch-ticket.ts'
export {
  BRANCH_HEADER,
  formatBranchTicket,
  formatVote,
  parseBranchTicket,
  proofOfVote,
  VOTE_HEADER,
} from './branch-ticket.ts'
export type { CallReport, CallState, CommitStage, ReportedBranch, ReportedEscape } from './call-report.ts'
export {
  ESCAPES_HEADER,
  FAILED_STATUS,
  formatCallReport,
  formatEscapes,
  namesUnreportedCall,
  parseCallReport,
  parseEscapes,
  REPORT_HEADER,
} from './call-report.ts'
export type { CallerRecovery, Callers, CallTicket, ReadTicket } from './call-ticket.ts'
export { formatCallTicket, readCallTicket, SERVICE_ASKED_MAX, SERVICES_MAX } from './call-ticket.ts'
export {
  databaseParticipantName,
  executionName,
  executionOfJoined,
  JOINED_RESOURCE_CHARACTERS_MAX,
  joinedName,
  resourceOfJoined,
} from './joined-name.ts'
export type {
  DeadlockVictim,
  TransactionWait,
  WaitingBranch,
  WaitingTransaction,
  WaitListener,
} from './lock-waits.ts'
export type { Sibling, WitnessEvidence } from './orphans.ts'
export { describeSiblings, untilOrphanMs } from './orphans.ts'
export type {
  Entry,
  InstallSnapshot,
  InstallSnapshotResponse,
  LogIndex,
  RaftMessage,
  ReadKey,
  SnapshotPosition,
  Term,
} from './raft-messages.ts'
export { EntryKind, NO_INDEX, NO_TERM } from './raft-messages.ts'
export type { RecoveryProblem, RecoverySource, ResolveReport, UnresolvedBranch } from './recovery-report.ts'
export { guardedRefusal, ISSUER_TAKEN, refusal } from './refusals.ts'
export type {
  AbortRequest,
  ClaimReply,
  ClaimRequest,
  CommitRequest,
  CoordinatorClient,
  InquireRequest,
  OutcomeSource,
  Refusal,
  RefusalCode,
  Reply,
} from './requests.ts'
export { tenantsName } from './tenants-name.ts'
export type {
  AbortReason,
  BranchRecord,
  CastVote,
  Claim,
  Decision,
  Knowledge,
  Outcome,
  Settlement,
  TransactionView,
  Vote,
} from './transaction.ts'
export {
  databaseOf,
  ESCAPED,
  ESCAPED_VOTE,
  executionOf,
  PLACEHOLDER_BRANCH,
  RETRYABLE,
  voteToAbort,
  withEscapeMark,
  withoutEscapeMark,
  withoutWitnessMark,
  withWitnessMark,
} from './transaction.ts'
