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
export type { Outside, RaftTap, ReplicaOptions, ReplicaTuning } from './options.ts'
export { Replica } from './replica.ts'
