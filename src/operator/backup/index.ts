export type { BackupSummary, DirectoryReport, Forced, Restored } from './restore-data.ts'
export {
  checkRecoverable,
  inspectData,
  recoverData,
  restoreData,
  restoreDataIntoEtcd,
  verifyBackup,
} from './restore-data.ts'
export type { TakenBackup } from './take-backup.ts'
export { takeBackup } from './take-backup.ts'
