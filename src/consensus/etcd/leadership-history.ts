import { CodecError } from '../../base/index.ts'
import { readJson } from './values.ts'

// A term is a revision of etcd, and a restored etcd uses its revisions again. So each leadership also has a random id.
// A leader appends at most one entry at each index, to the log that it read when it was elected. So two logs in which
// the same leadership wrote the entry at some index are equal up to that index: Raft's Log Matching Property (§5.3),
// with ids for terms.

/** Every check reads the whole history, so older leaderships are dropped. */
const LEADERSHIPS_MAX = 100

/** The most recent leaderships that appended to the log, oldest first. Earlier releases add nothing to it. */
export type History = readonly (readonly [firstIndex: number, id: number])[]

/** The id of the last listed leadership that began to append at or before `index`. */
export function leadershipAt(history: History, index: number): number | undefined {
  return history.findLast(([firstIndex]) => firstIndex <= index)?.[1]
}

/** Adds a leadership, with its first append. */
export function extendHistory(history: History, firstIndex: number, id: number): History {
  return [...history, [firstIndex, id] as const].slice(-LEADERSHIPS_MAX)
}

/** False if the history proves that the entry at `index` is not the one that was read with this leadership's id. */
export function agreesWith(history: History, index: number, id: number | undefined): boolean {
  const found = leadershipAt(history, index)
  const mayBeDropped = found === undefined && history.length >= LEADERSHIPS_MAX
  return found === id || mayBeDropped
}

/** @throws CodecError */
export function readHistory(value: Buffer | undefined): History {
  if (value === undefined) return []
  const isPair = (pair: unknown): boolean => Array.isArray(pair) && pair.length >= 2 && pair.every(Number.isSafeInteger)
  const found = readJson(value)
  if (!Array.isArray(found) || !found.every(isPair)) throw new CodecError('the history of the log in etcd is malformed')
  return found
}
