import { resolve } from 'node:path'
import { CodecError } from '../../base/index.ts'
import { BackupDamagedError, BackupReader } from '../../consensus/replica/index.ts'
import { Ledger } from '../../coordinator/ledger/index.ts'
import { nodeDisk } from '../../wal/index.ts'
import { atPath } from './path-error.ts'

/** The contents of a backup. */
export interface BackupSummary {
  readonly file: string
  readonly cluster: string
  readonly takenAtMs: number
  /** The last log entry that it covers. */
  readonly index: number
  readonly term: number
  readonly bytes: number
  readonly members: readonly number[]
  readonly open: number
  readonly finished: number
  readonly digest: string
}

/**
 * Reads a whole backup and rebuilds the state from it.
 * @throws BackupDamagedError, SnapshotVersionError, PathUnusableError
 */
export async function verifyBackup(file: string): Promise<BackupSummary> {
  const path = resolve(file)
  return await atPath(path, 'read', () => readBackup(path))
}

async function readBackup(path: string): Promise<BackupSummary> {
  const reading = await BackupReader.open(nodeDisk, path)
  try {
    const ledger = await restoreLedger(path, reading)
    const { clusterId, position, configuration, takenAtMs } = reading.header
    const { voters, learners } = configuration.configuration
    return {
      file: path,
      cluster: clusterId,
      takenAtMs,
      index: position.index,
      term: position.term,
      bytes: reading.offset,
      members: [...voters, ...learners],
      open: ledger.openCount,
      finished: ledger.finishedCount,
      digest: ledger.digest(),
    }
  } finally {
    await reading.close()
  }
}

async function restoreLedger(path: string, reading: BackupReader): Promise<Ledger> {
  const ledger = new Ledger()
  const restoring = ledger.restore()
  try {
    for (let piece = await reading.next(); piece !== undefined; piece = await reading.next()) restoring.add(piece)
    restoring.finish()
    return ledger
  } catch (error) {
    if (!(error instanceof CodecError)) throw error
    throw new BackupDamagedError(path, error.message, { cause: error })
  }
}
