/** Tools for the data directory of a stopped node: inspection, forced recovery, and restore from a backup. */
export { BackupReader } from './backup-reader.ts'
export { BackupDamagedError, RecoveryRefusedError } from './errors.ts'
export { checkRecoverable, type Forced, forceNewCluster } from './force-new-cluster.ts'
export { type DirectoryReport, inspectDirectory } from './inspect.ts'
export { type Restored, restoreBackup } from './restore-backup.ts'
