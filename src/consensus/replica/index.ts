/** The built-in decision log: the Raft core connected to disks and sockets. */
export {
  BackupDamagedError,
  BackupReader,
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
export type { ExternalConnectivity, RaftTap, ReplicaOptions, ReplicaTuning } from './options.ts'
export { Replica } from './replica.ts'
