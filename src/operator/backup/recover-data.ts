import { existsSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import {
  checkRecoverable,
  type DirectoryReport,
  type Forced,
  forceNewCluster,
  inspectDirectory,
} from '../../consensus/replica/index.ts'
import { guardPayload } from '../../coordinator/server/index.ts'
import { parseEndpoint } from '../../protocol/wire/index.ts'
import { nodeDisk } from '../../wal/index.ts'
import { atPath } from './path-error.ts'

export type { DirectoryReport, Forced }
export { checkRecoverable }

/** Reads a data directory without changing it. @throws WalLockedError while its node runs, PathUnusableError */
export function inspectData(directory: string): Promise<DirectoryReport> {
  const path = logDirectory(directory)
  return atPath(path, 'read', () => inspectDirectory(nodeDisk, path))
}

/**
 * An embedded coordinator keeps its log in the subdirectory `log`. A node's data directory has no such subdirectory.
 */
function logDirectory(directory: string): string {
  const embedded = join(resolve(directory), 'log')
  return existsSync(embedded) && statSync(embedded).isDirectory() ? embedded : resolve(directory)
}

export interface RecoverDataOptions {
  readonly directory: string
  /** `host:port`, if the directory does not contain it. */
  readonly address: string | undefined
  readonly reason: string
}

/**
 * Makes a node the only member of its fleet. Transactions whose decisions only the lost members may have stored are
 * guarded; see `guardPayload`.
 */
export function recoverData({ directory, address, reason }: RecoverDataOptions): Promise<Forced> {
  return forceNewCluster({
    disk: nodeDisk,
    directory: logDirectory(directory),
    endpoint: address === undefined ? undefined : parseEndpoint(address),
    payloads: [guardPayload(reason)],
    reason,
  })
}
