export type { TakenBackup } from './backup-client.ts'
export { takeBackup } from './backup-client.ts'
export type { BackupSummary, DirectoryReport, Forced, Restored } from './offline.ts'
export {
  checkRecoverable,
  inspectData,
  recoverData,
  restoreData,
  restoreDataIntoEtcd,
  verifyBackup,
} from './offline.ts'
