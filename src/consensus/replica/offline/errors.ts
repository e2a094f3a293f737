import { ConcordatError } from '../../../base/index.ts'

/** An offline tool cannot do the requested operation with this directory. Nothing was changed. */
export class RecoveryRefusedError extends ConcordatError {
  readonly code = 'RECOVERY_REFUSED'

  constructor(what: string, options?: ErrorOptions) {
    super(`${what} Nothing was changed.`, options)
  }
}

/** A file is not a backup, or is damaged. */
export class BackupDamagedError extends ConcordatError {
  readonly code = 'BACKUP_DAMAGED'

  constructor(file: string, what: string, options?: ErrorOptions) {
    super(`the backup ${file} is unusable: ${what}. Take another copy of it, or an older backup.`, options)
  }
}
