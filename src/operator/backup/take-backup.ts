import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import { ConcordatError, systemClock, toError } from '../../base/index.ts'
import type { BackupBegin, BackupPiece } from '../../coordinator/admin-api/index.ts'
import {
  AdminRefusedError,
  type AskOptions,
  answerOf,
  CoordinatorUnreachableError,
  connect,
} from '../../coordinator/admin-api/index.ts'
import type { Connection } from '../../protocol/wire/index.ts'
import { FileDraft, nodeDisk } from '../../wal/index.ts'
import { atPath } from './path-error.ts'
import { type BackupSummary, verifyBackup } from './verify-backup.ts'

/** The target file already exists. */
class FileExistsError extends ConcordatError {
  readonly code = 'FILE_EXISTS'
}

export interface TakenBackup extends BackupSummary {
  /** The address of the coordinator that sent it. */
  readonly from: string
}

/**
 * Takes a backup from the first coordinator that sends one. The file gets its name only when it is complete and on
 * disk; then it is read back.
 *
 * @param onProgress receives the number of bytes written so far
 * @throws CoordinatorUnreachableError, AdminRefusedError, FileExistsError, BackupDamagedError, what the disk throws
 */
export async function takeBackup(
  addresses: readonly string[],
  file: string,
  options: AskOptions,
  onProgress: (bytes: number) => void = () => {},
): Promise<TakenBackup> {
  const path = resolve(file)
  if (existsSync(path)) throw new FileExistsError(`${path} already exists and is not overwritten; choose another name`)
  const failures: string[] = []
  for (const address of addresses) {
    try {
      await takeFrom(address, path, options, onProgress)
      return { from: address, ...(await verifyBackup(path)) }
    } catch (error) {
      const isTransient =
        error instanceof CoordinatorUnreachableError || (error instanceof AdminRefusedError && error.retryable)
      if (!isTransient) throw error
      const { message } = toError(error)
      failures.push(message.startsWith(address) ? message : `${address}: ${message}`)
    }
  }
  throw new CoordinatorUnreachableError(
    `no coordinator sent a backup. Check that one of them runs, and that the addresses are right:\n  ${failures.join('\n  ')}`,
  )
}

async function takeFrom(
  address: string,
  path: string,
  options: AskOptions,
  onProgress: (bytes: number) => void,
): Promise<void> {
  const clock = options.clock ?? systemClock
  const connection = await connect(address, options, clock)
  const ask = (method: string, parameters: object) => answerOf(connection, method, parameters, options.timeoutMs, clock)
  const draft = await atPath(path, 'written', () => FileDraft.begin(nodeDisk, path)).catch((error) => {
    disconnect(connection)
    throw error
  })
  try {
    const { id } = (await ask('backup.begin', {})) as BackupBegin
    await copy(() => ask('backup.next', { id }) as Promise<BackupPiece>, draft, onProgress).catch(async (error) => {
      await ask('backup.end', { id }).catch(() => undefined)
      throw error
    })
    await draft.publish()
  } catch (error) {
    // Report the original error, not one of the clean-up.
    await draft.discard().catch(() => undefined)
    throw error
  } finally {
    disconnect(connection)
  }
}

async function copy(next: () => Promise<BackupPiece>, draft: FileDraft, onProgress: (bytes: number) => void) {
  for (let { data } = await next(); data !== null; { data } = await next()) {
    await draft.append(Buffer.from(data, 'base64'))
    onProgress(draft.length)
  }
}

function disconnect(connection: Connection): void {
  connection.close('the backup is taken')
}
