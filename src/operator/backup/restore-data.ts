import { randomFillSync } from 'node:crypto'
import { closeSync, existsSync, openSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { CodecError, ConcordatError, ConfigError, parseNodeId, systemClock } from '../../base/index.ts'
import {
  BackupDamagedError,
  BackupReading,
  checkRecoverable,
  type DirectoryReport,
  type Forced,
  forceNewCluster,
  inspectDirectory,
  type Restored,
  restoreBackup,
} from '../../consensus/replica/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { Ledger } from '../../coordinator/ledger/index.ts'
import { etcdPlaceOf, etcdPrefixOf, guard } from '../../coordinator/server/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'
import { nodeDisk, WalNotEmptyError } from '../../wal/index.ts'
import { atPath } from './path-error.ts'

// Operations on the data directories of stopped nodes, always on the local disk.

/** Reads a data directory without changing it. @throws WalLockedError while its node runs, PathUnusableError */
export function inspectData(directory: string): Promise<DirectoryReport> {
  const path = logDirectory(directory)
  return atPath(path, 'read', () => inspectDirectory(nodeDisk, path))
}

/** The `dataDir` of an embedded coordinator has its log in a subdirectory. A node's data directory has none of that name. */
function logDirectory(directory: string): string {
  const embedded = join(resolve(directory), 'log')
  return existsSync(embedded) && statSync(embedded).isDirectory() ? embedded : resolve(directory)
}

export interface RecoverOptions {
  readonly directory: string
  /** `host:port`, if the directory does not contain it. */
  readonly address: string | undefined
  readonly reason: string
}

/**
 * Makes a node the only member of its fleet. It guards transactions whose decisions only the lost members may have had;
 * see `guard`.
 */
export function recoverData({ directory, address, reason }: RecoverOptions): Promise<Forced> {
  return forceNewCluster({
    disk: nodeDisk,
    directory: logDirectory(directory),
    endpoint: address === undefined ? undefined : parseEndpoint(address),
    payloads: [guard(reason)],
    reason,
  })
}

export interface RestoreDataOptions {
  readonly file: string
  readonly directory: string
  readonly node: number
  readonly address: string
  readonly isOldFleetDestroyed: boolean
  readonly reason: string
}

/**
 * Makes the first node of a new fleet from a backup. It guards transactions that may have been decided since; see
 * `guard`.
 */
export async function restoreData(options: RestoreDataOptions): Promise<Restored> {
  const { file, directory, node, address, isOldFleetDestroyed, reason } = options
  await verifyBackup(file)
  const path = resolve(directory)
  const restoring = atPath(path, 'written', () =>
    restoreBackup({
      disk: nodeDisk,
      file: resolve(file),
      directory: path,
      nodeId: parseNodeId(node),
      endpoint: parseEndpoint(address),
      isOldFleetDestroyed,
      payloads: [guard(reason)],
      reason,
    }),
  )
  return await restoring.catch((error: unknown) => {
    throw error instanceof WalNotEmptyError ? new TargetNotEmptyError(path, error) : error
  })
}

/** The target directory of a restore is not empty. */
class TargetNotEmptyError extends ConcordatError {
  readonly code = 'WAL_NOT_EMPTY'

  constructor(directory: string, cause: WalNotEmptyError) {
    super(
      `${directory} is not empty (it contains ${cause.found}), and a restore needs a new or empty directory. ` +
        'Nothing was changed. If these files come from an interrupted restore, and no node ever ran with them, delete ' +
        'the directory and repeat the command.',
      { cause },
    )
  }
}

export interface RestoreIntoEtcdOptions {
  readonly file: string
  /** A configuration with a log in etcd. */
  readonly config: ServerConfig
  readonly reason: string
}

/**
 * Makes a new log in etcd from a backup. It guards transactions that may have been decided since; see `guard`.
 *
 * @throws ConfigError, EtcdLogForeignError, BackupDamagedError
 */
export async function restoreDataIntoEtcd({ file, config, reason }: RestoreIntoEtcdOptions): Promise<BackupSummary> {
  const { log, cluster } = config
  if (log.kind !== 'etcd') throw new ConfigError('log.kind is not etcd in this configuration. Nothing was changed')
  const backup = await verifyBackup(file)
  if (backup.cluster !== cluster)
    throw new ConfigError(
      `the backup is one of cluster ${backup.cluster}, and the configuration says ${cluster}. Nothing was changed; correct cluster`,
    )
  const { restoreIntoEtcd } = await import('../../consensus/etcd/index.ts')
  const descriptor = openSync(resolve(file), 'r')
  try {
    const { index, term, takenAtMs } = backup
    await restoreIntoEtcd({
      ...etcdPlaceOf(log),
      prefix: etcdPrefixOf(config),
      clock: systemClock,
      randomFill: randomFillSync,
      file: descriptor,
      clusterId: cluster,
      index,
      term,
      takenAtMs,
      payloads: [guard(reason)],
    })
    return backup
  } finally {
    closeSync(descriptor)
  }
}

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
  const reading = await BackupReading.open(nodeDisk, path)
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

async function restoreLedger(path: string, reading: BackupReading): Promise<Ledger> {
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

export type { DirectoryReport, Forced, Restored }
export { checkRecoverable }
