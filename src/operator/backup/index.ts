/** Backup, restore and forced recovery. All but `takeBackup` work on local files, without a running coordinator. */

export { checkRecoverable, type DirectoryReport, type Forced, inspectData, recoverData } from './recover-data.ts'
export { restoreData, restoreDataIntoEtcd } from './restore-data.ts'
export { takeBackup } from './take-backup.ts'
export { type BackupSummary, verifyBackup } from './verify-backup.ts'
