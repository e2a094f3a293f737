export { Applier } from './applier.ts'
export type {
  DecisionLog,
  DecisionLogHandler,
  DecisionLogStatus,
  FrozenState,
  ProposeOptions,
  ProposeResult,
  StateRestore,
} from './decision-log.ts'
export {
  ApplyFailedError,
  FreezeFailedError,
  NodeNotMemberError,
  NodeStoreChangedError,
  NodeStoreOldError,
  NotLeaderError,
  ProposalTooLargeError,
  ReplicaLogMalformedError,
} from './errors.ts'
export type { FleetLog } from './fleet-log.ts'
export type { MemberProblem } from './health/index.ts'
export { isHandedOver } from './leadership-transfer.ts'
export type { ChangeOptions } from './member-changes.ts'
export {
  type MemberRefusal,
  MembersOutcomeUnknownError,
  MembersRefusedError,
  NodeRemovedError,
  NodeRunsTwiceError,
  TransferFailedError,
} from './member-errors.ts'
export { formatEndpoint, MemberList } from './member-list.ts'
export type { MembersRequest } from './members-request.ts'
export type { MemberRole, MembersView, MemberView } from './members-view.ts'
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
export { randomBytes, randomName } from './randomness.ts'
export { ReadBarriers } from './read-barriers.ts'
export { Replica } from './replica.ts'
export type { StopReason } from './safe-stop.ts'
export { SnapshotParser } from './snapshot-parser.ts'
export { SnapshotStream } from './snapshot-stream.ts'
