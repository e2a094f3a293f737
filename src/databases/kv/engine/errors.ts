import { ConcordatError, type Txid } from '../../../base/index.ts'

/** A deadlock: transactions waited for each other, and this one, the youngest, was rolled back. */
export class KvDeadlockError extends ConcordatError {
  readonly code = 'KV_DEADLOCK'
  override readonly retryable = true
  /** The transactions of the cycle: each waited for the next, and the last for the first. */
  readonly cycle: readonly Txid[]

  constructor(txid: Txid, cycle: readonly Txid[]) {
    super(
      `${txid} was rolled back because of a deadlock (${cycle.join(' → ')}), as the youngest transaction in it. ` +
        'Run it again. To avoid deadlocks, access keys in the same order everywhere.',
    )
    this.cycle = cycle
  }
}

/** A lock was not available in time. */
export class KvLockTimeoutError extends ConcordatError {
  readonly code = 'KV_LOCK_TIMEOUT'
  override readonly retryable = true
  /** The transactions that held the lock at the end. */
  readonly holders: readonly Txid[]

  constructor(txid: Txid, waitedMs: number, holders: readonly Txid[]) {
    super(
      `${txid} was rolled back after it waited ${waitedMs} ms for a lock of ${holders.join(', ')}. Run it again. ` +
        'If a holder is in doubt, find out why its decision does not arrive: concordat in-doubt.',
    )
    this.holders = holders
  }
}

/** The branch accepts no more calls: it is prepared, has ended, or was rolled back because of `cause`. */
export class KvBranchEndedError extends ConcordatError {
  readonly code = 'KV_BRANCH_ENDED'

  constructor(txid: Txid, what: string, options?: ErrorOptions) {
    super(`the branch of ${txid} ${what}, so this call changed nothing. Begin a new transaction.`, options)
  }
}

/** The transaction has ended here, or is so old that its outcome is forgotten. */
export class KvTransactionEndedError extends ConcordatError {
  readonly code = 'KV_TRANSACTION_ENDED'

  constructor(txid: Txid, what: string) {
    super(`${txid} ${what}, so it accepts no more calls. Nothing was changed. Begin a new transaction with a new txid.`)
  }
}

/** An invalid key, value, range or option. */
export class KvInvalidError extends ConcordatError {
  readonly code = 'KV_INVALID'
}

/** The branch exceeds the limit for writes and locks of one transaction. */
export class KvBranchTooLargeError extends ConcordatError {
  readonly code = 'KV_BRANCH_TOO_LARGE'

  constructor(txid: Txid, bytesMax: number) {
    super(
      `${txid} was rolled back because its writes and locks take more than ${bytesMax} bytes. Split the work, or ` +
        'raise branchBytesMax.',
    )
  }
}

/** The participant has reached a limit. */
export class KvBusyError extends ConcordatError {
  readonly code = 'KV_BUSY'
  override readonly retryable = true

  constructor(what: string) {
    super(
      `the key-value store has reached a limit: ${what}. Nothing was changed. Try again later, with less concurrent work`,
    )
  }
}

/** Log and data do not belong together: one of them was lost, replaced or restored from another time. */
export class KvStoreMismatchError extends ConcordatError {
  readonly code = 'KV_STORE_MISMATCH'

  constructor(what: string) {
    super(
      `the participant can't start: ${what}. Its log and data do not belong together. Nothing was changed. ` +
        'Restore both from the same backup; never delete or restore only one of them.',
    )
  }
}

/** The stored data can't be read or written, or is damaged. */
export class KvStoreFailedError extends ConcordatError {
  readonly code = 'KV_STORE_FAILED'

  constructor(what: string, options?: ErrorOptions) {
    super(
      `the data store failed: ${what}. The participant stops. Check the disk and its free space, then start it ` +
        'again: its log has all committed data. If it fails again, restore a backup of log and data together.',
      options,
    )
  }
}

/** An undamaged record of the log is invalid: another version wrote it, or a bug. */
export class KvLogMalformedError extends ConcordatError {
  readonly code = 'KV_LOG_MALFORMED'

  constructor(what: string, options?: ErrorOptions) {
    super(
      `the participant's log has an invalid record: ${what}. Nothing was changed. Start the release that wrote it. ` +
        'If that is this release, keep the directory and report a bug.',
      options,
    )
  }
}

/** The unique rules differ from those with which the data was created. */
export class KvRulesChangedError extends ConcordatError {
  readonly code = 'KV_RULES_CHANGED'

  constructor(found: readonly string[], wanted: readonly string[]) {
    const list = (prefixes: readonly string[]): string => (prefixes.length === 0 ? 'none' : prefixes.join(', '))
    super(
      `the data was created with unique rules for ${list(found)}, but the rules are now for ${list(wanted)}. Nothing ` +
        'was changed. Restore the old rules: unique rules can’t change, because existing data is not in a new index.',
    )
  }
}

/** The participant is closed or closing. */
export class KvClosedError extends ConcordatError {
  readonly code = 'KV_CLOSED'

  constructor() {
    super('the participant is closed, so nothing was changed. Start it again')
  }
}
