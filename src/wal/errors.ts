import { ConcordatError } from '../base/index.ts'

/**
 * Where the damage is. `beforeLastMark`: a mark on disk proves that the bytes were there, so acknowledged records
 * are lost. `behindLastMark`: no mark covers them; the last write may or may not have been acknowledged. `unknown`: a
 * header, a mark or a whole file is bad.
 */
export type DamageLocation = 'beforeLastMark' | 'behindLastMark' | 'unknown'

/**
 * Bytes that were certainly on disk are bad or missing. The log is never truncated because of it, since that could lose
 * a vote or an entry that this node has acknowledged. The node must not start with this log as if nothing had happened.
 */
export class WalDamagedError extends ConcordatError {
  readonly code = 'WAL_DAMAGED'
  /** The damaged file. */
  readonly file: string
  /** Where in the file the damage begins, in bytes. */
  readonly offset: number
  readonly place: DamageLocation
  /** The finding and its location, without the advice. */
  readonly finding: string

  constructor(file: string, offset: number, what: string, place: DamageLocation = 'unknown') {
    const finding = `the log is damaged: ${file}, byte ${offset}: ${what}. This is not a torn last write, so it is not repaired.`
    super(
      `${finding} Nothing was changed. Do not delete or edit the file by hand, and do not put an older copy in its ` +
        'place. Check the disk; concordat recover shows what can still be read. Then restore a backup, or replace ' +
        'the node by one with a new node id.',
    )
    this.file = file
    this.offset = offset
    this.place = place
    this.finding = finding
  }
}

/** Like WalDamagedError, but other nodes still have the lost records: this node continues by itself, without a vote. */
export class WalSetAsideError extends ConcordatError {
  readonly code = 'WAL_DAMAGED'

  constructor({ finding }: WalDamagedError, movedTo: string) {
    super(
      `${finding} The damaged files were set aside in ${movedTo}; this node comes back without a vote and fetches ` +
        'what it lacks. Leave it alone.',
    )
  }
}

/** Another live process uses the directory. */
export class WalLockedError extends ConcordatError {
  readonly code = 'WAL_LOCKED'
  override readonly retryable = true
  /** The process that holds the lock, as numbered in its own container or on its own host. */
  readonly pid: number

  /** @param isForeign the holder is in another pid namespace or on another host */
  constructor(directory: string, pid: number, lockFile: string, isForeign = false) {
    const where = isForeign ? ' in another container or on another host' : ''
    const condition = isForeign ? 'that host is permanently down' : `process ${pid} is surely not a coordinator`
    super(
      `${directory} is in use by process ${pid}${where}: two writers would destroy the log. Stop that process, or ` +
        `give this node its own directory. If ${condition}, delete ${lockFile}.`,
    )
    this.pid = pid
  }
}

/** A recovery without a quorum was begun in the directory and has not ended, so its log may be incomplete. */
export class RecoveryUnfinishedError extends ConcordatError {
  readonly code = 'RECOVERY_UNFINISHED'

  constructor(directory: string) {
    super(
      `a recovery of ${directory} was begun and has not ended: its log may lack entries that can still be read. ` +
        'Nothing was changed. Run the command (concordat recover --force-new-cluster) again, and until it has ended ' +
        'keep the copy that it made first.',
    )
  }
}

/** The directory belongs to another node or cluster. */
export class WalIdentityError extends ConcordatError {
  readonly code = 'WAL_IDENTITY'

  constructor(directory: string, found: string, wanted: string) {
    super(
      `${directory} holds the log of ${found}, but this is ${wanted}: a node with another's log would give away ` +
        "the other's vote. Nothing was changed. Point the node at its own directory, or correct its ids.",
    )
  }
}

/** The directory contains files but no log of Concordat. It is left unchanged. */
export class WalNotEmptyError extends ConcordatError {
  readonly code = 'WAL_NOT_EMPTY'
  /** The name of one of the files. */
  readonly found: string

  constructor(directory: string, found: string) {
    super(
      `${directory} is not a log directory, but it is not empty (it holds ${found}). Nothing was changed. ` +
        'Use an empty directory, or the one that this node used before.',
    )
    this.found = found
  }
}

/** The log was written by a version with a format that this version cannot read. */
export class WalVersionError extends ConcordatError {
  readonly code = 'WAL_VERSION'

  constructor(file: string, found: string, known: string) {
    super(
      `${file} has log format ${found}, and this version reads ${known}. Nothing was changed. ` +
        'Start the version of concordat that wrote it, or upgrade as its release notes say.',
    )
  }
}

/**
 * A write, sync or open failed, or the disk is full and the reserve is used up. It is unknown what reached the disk, so
 * the log acknowledges nothing more and retries nothing. End the process and start it again: it then reads the log from
 * disk.
 */
export class WalFailedError extends ConcordatError {
  readonly code = 'WAL_FAILED'

  constructor(what: string, options: ErrorOptions) {
    super(
      `the log failed: ${what}. Nothing is acknowledged any more, and the node must stop. ` +
        'Check the disk and its free space, then start the node again.',
      options,
    )
  }
}

/** The log was closed before the call. */
export class WalClosedError extends ConcordatError {
  readonly code = 'WAL_CLOSED'

  constructor() {
    super('the log is closed: nothing was written. Open it again with Wal.open()')
  }
}

/** The record was removed with its segment, because the log's owner no longer needed it. */
export class WalRemovedError extends ConcordatError {
  readonly code = 'WAL_REMOVED'

  constructor(position: number, begin: number) {
    super(`position ${position} was removed: the log now begins at ${begin}. Read its replacement, such as a snapshot.`)
  }
}

/** A record that fits in no segment. */
export class WalRecordTooLargeError extends ConcordatError {
  readonly code = 'WAL_RECORD_TOO_LARGE'

  constructor(payloadBytes: number, payloadBytesMax: number) {
    super(
      `a record of ${payloadBytes} bytes is too large: at most ${payloadBytesMax} fit in a segment. ` +
        'Nothing was written. Split it, or raise segmentBytesMax.',
    )
  }
}
