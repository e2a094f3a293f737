import { randomFillSync } from 'node:crypto'
import { closeSync, openSync } from 'node:fs'
import { resolve } from 'node:path'
import { ConcordatError, ConfigError, parseNodeId, systemClock } from '../../base/index.ts'
import { type Restored, restoreBackup } from '../../consensus/replica/index.ts'
import type { ServerConfig } from '../../coordinator/config/index.ts'
import { etcdConnectionOf, etcdPrefixOf, guardPayload } from '../../coordinator/server/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'
import { nodeDisk, WalNotEmptyError } from '../../wal/index.ts'
import { atPath } from './path-error.ts'
import { type BackupSummary, verifyBackup } from './verify-backup.ts'

export interface RestoreDataOptions {
  readonly file: string
  readonly directory: string
  readonly node: number
  readonly address: string
  readonly isOldFleetDestroyed: boolean
  readonly reason: string
}

/**
 * Creates the first node of a new fleet from a backup. Transactions that may have been decided after the backup are
 * guarded; see `guardPayload`.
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
      payloads: [guardPayload(reason)],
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
 * Creates a new log in etcd from a backup. Transactions that may have been decided after the backup are guarded; see
 * `guardPayload`.
 *
 * @throws ConfigError, EtcdLogForeignError, BackupDamagedError
 */
export async function restoreDataIntoEtcd({ file, config, reason }: RestoreIntoEtcdOptions): Promise<BackupSummary> {
  const { log, cluster } = config
  if (log.kind !== 'etcd') throw new ConfigError('log.kind is not etcd in this configuration. Nothing was changed')
  const backup = await verifyBackup(file)
  if (backup.cluster !== cluster)
    throw new ConfigError(
      `the backup belongs to cluster ${backup.cluster}, and the configuration says ${cluster}. Nothing was changed; correct cluster`,
    )
  const { restoreIntoEtcd } = await import('../../consensus/etcd/index.ts')
  const descriptor = openSync(resolve(file), 'r')
  try {
    const { index, term, takenAtMs } = backup
    await restoreIntoEtcd({
      ...etcdConnectionOf(log),
      prefix: etcdPrefixOf(config),
      clock: systemClock,
      randomFill: randomFillSync,
      file: descriptor,
      clusterId: cluster,
      index,
      term,
      takenAtMs,
      payloads: [guardPayload(reason)],
    })
    return backup
  } finally {
    closeSync(descriptor)
  }
}

export type { Restored }
