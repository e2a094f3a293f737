export { Applier } from '../decision-log/applier.ts'
export type {
  DecisionLog,
  DecisionLogHandler,
  DecisionLogStatus,
  FrozenState,
  ProposeOptions,
  ProposeResult,
  StateRestore,
} from '../decision-log/decision-log.ts'
export {
  ApplyFailedError,
  FreezeFailedError,
  NodeNotMemberError,
  NodeStoreChangedError,
  NodeStoreOldError,
  NotLeaderError,
  ProposalTooLargeError,
  ReplicaLogMalformedError,
} from '../decision-log/errors.ts'
export type { FleetLog } from '../decision-log/fleet-log.ts'
export {
  type MemberRefusal,
  MembersOutcomeUnknownError,
  MembersRefusedError,
  NodeRemovedError,
  NodeRunsTwiceError,
  TransferFailedError,
} from '../decision-log/member-errors.ts'
export { formatEndpoint, MemberList } from '../decision-log/member-list.ts'
export type { MembersRequest } from '../decision-log/members-request.ts'
export { randomBytes, randomName } from '../decision-log/randomness.ts'
export { ReadBarriers } from '../decision-log/read-barriers.ts'
export { SnapshotParser } from '../decision-log/snapshot-parser.ts'
export { SnapshotStream } from '../decision-log/snapshot-stream.ts'
export type { MemberProblem } from './health/index.ts'
export type { StopReason } from './health/safe-stop.ts'
export { isHandedOver } from './leadership-transfer.ts'
export type { ChangeOptions } from './members/member-changes.ts'
export type { MemberRole, MembersView, MemberView } from './members/members-view.ts'
export {
  BackupDamagedError,
  BackupReading,
  checkRecoverable,
  type DirectoryReport,
  type Forced,
  type ForceOptions,
  forceNewCluster,
  inspectDirectory,
  RecoveryRefusedError,
  type Restored,
  type RestoreOptions,
  restoreBackup,
} from './offline/index.ts'
export type { Member, Outside, RaftTap, ReplicaOptions, ReplicaTuning } from './options.ts'
export { Replica } from './replica.ts'
