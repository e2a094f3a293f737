/** The built-in decision log: the Raft core connected to disks and sockets. */
export {
  BackupDamagedError,
  BackupReader,
  checkRecoverable,
  type DirectoryReport,
  type Forced,
  forceNewCluster,
  inspectDirectory,
  RecoveryRefusedError,
  type Restored,
  restoreBackup,
} from './offline/index.ts'
export type { ExternalConnectivity, RaftTap, ReplicaOptions, ReplicaTuning } from './options.ts'
export { Replica } from './replica.ts'
