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
