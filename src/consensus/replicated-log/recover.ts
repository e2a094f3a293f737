import { resolve } from 'node:path'
import { InvalidOptionsError } from '../../base/index.ts'
import { nodeDisk } from '../../wal/index.ts'
import { type DirectoryReport, forceNewCluster, inspectDirectory } from '../replica/index.ts'

export interface RecoverOptions {
  /** The data directory of the surviving node, which must be stopped. */
  readonly data: string
  /** The reason for the recovery, which is recorded in the log. */
  readonly reason: string
}

/** The end of a stopped node's log. To find the newer of two logs, compare `lastTerm`, then `lastIndex`. */
export interface InspectedLog {
  readonly node: number
  readonly lastTerm: number
  readonly lastIndex: number
}

export interface RecoveredLog extends InspectedLog {
  /** The path of a copy of the directory from before the recovery. */
  readonly copy: string
}

/** See `ReplicatedLog.inspect`. */
export async function inspectLog(data: string): Promise<InspectedLog> {
  checkString('data', data)
  return inspected(await inspectDirectory(nodeDisk, resolve(data)))
}

/** See `ReplicatedLog.recover`. */
export async function recoverLog({ data, reason }: RecoverOptions): Promise<RecoveredLog> {
  checkString('data', data)
  checkString('reason', reason)
  const options = { disk: nodeDisk, directory: resolve(data), endpoint: undefined, payloads: [], reason }
  const { before, copy } = await forceNewCluster(options)
  return { ...inspected(before), copy }
}

function inspected({ nodeId, last }: DirectoryReport): InspectedLog {
  return { node: nodeId, lastTerm: last.term, lastIndex: last.index }
}

function checkString(key: string, value: unknown): void {
  if (typeof value !== 'string' || value.trim() === '') throw new InvalidOptionsError(key, 'a string', value)
}
