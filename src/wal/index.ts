/** A write-ahead log on one disk: group commit, recovery and the directory lock; also atomic file writes. */
export { type Disk, type DiskFile, diskWith, isOutOfSpace, type OpenOptions, writeAll } from './disk.ts'
export {
  type DamageLocation,
  RecoveryUnfinishedError,
  WalClosedError,
  WalDamagedError,
  WalFailedError,
  WalIdentityError,
  WalLockedError,
  WalNotEmptyError,
  WalRecordTooLargeError,
  WalRemovedError,
  WalSetAsideError,
  WalVersionError,
} from './errors.ts'
export {
  FileDraft,
  listFiles,
  readPieces,
  readWhole,
  removeDraft,
  removeDurably,
  writeDrafted,
  writeWhole,
} from './file-draft.ts'
export type { Position } from './format.ts'
export { type MakeLogOptions, makeLog } from './make-log.ts'
export { nodeDisk } from './node-disk.ts'
export { UNFINISHED } from './open-log.ts'
export { salvageLog } from './salvage.ts'
export type { WalIdentity } from './segment.ts'
export type { StoredRecord } from './segment-scanner.ts'
export { type SetAside, type SetAsideOptions, segmentPaths, setAsideDamagedLog } from './set-aside.ts'
export { type LogSurvey, surveyLog } from './survey.ts'
export { Wal } from './wal.ts'
export type { WalOptions, WalRecord } from './wal-options.ts'
