import { resolve } from 'node:path'
import { InvalidOptionsError } from '../../base/index.ts'
import { nodeDisk } from '../../wal/index.ts'
import { type DirectoryReport, forceNewCluster, inspectDirectory } from '../replica/index.ts'

export interface RecoverOptions {
  /** The directory of the node that goes on. It must not run. */
  readonly data: string
  /** Why, for those who look at the log later. */
  readonly reason: string
}

/** What the directory of a stopped node holds. Of two logs, that with the higher `lastTerm` is newer, then `lastIndex`. */
export interface InspectedLog {
  readonly node: number
  readonly lastTerm: number
  readonly lastIndex: number
}

export interface RecoveredLog extends InspectedLog {
  /** A copy of the directory as it was. */
  readonly copy: string
}

/** See `ReplicatedLog.inspect`. */
export async function inspectLog(data: string): Promise<InspectedLog> {
  checkText('data', data)
  return inspected(await inspectDirectory(nodeDisk, resolve(data)))
}

/** See `ReplicatedLog.recover`. */
export async function recoverLog({ data, reason }: RecoverOptions): Promise<RecoveredLog> {
  checkText('data', data)
  checkText('reason', reason)
  const options = { disk: nodeDisk, directory: resolve(data), endpoint: undefined, payloads: [], reason }
  const { before, copy } = await forceNewCluster(options)
  return { ...inspected(before), copy }
}

function inspected({ nodeId, last }: DirectoryReport): InspectedLog {
  return { node: nodeId, lastTerm: last.term, lastIndex: last.index }
}

function checkText(key: string, value: unknown): void {
  if (typeof value !== 'string' || value.trim() === '') throw new InvalidOptionsError(key, 'a string', value)
}
