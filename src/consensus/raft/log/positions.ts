import type { Entry, LogIndex } from '../../../protocol/raft-messages.ts'

/**
 * Counted for each entry in addition to its data. At least as large as the header that a codec writes per entry, so
 * byte limits also bound a flood of empty entries.
 */
export const ENTRY_OVERHEAD_BYTES = 32

/** The size of an entry in all byte limits: its data and a fixed overhead. */
export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES
}

/** The total size of `entries` in all byte limits. */
export function entriesBytes(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entryBytes(entry)
  return bytes
}

/** The index `distance` after `index`, or before it if `distance` is negative. */
export function offset(index: LogIndex, distance: number): LogIndex {
  return (index + distance) as LogIndex
}

export function lower(a: LogIndex, b: LogIndex): LogIndex {
  return a < b ? a : b
}

export function higher(a: LogIndex, b: LogIndex): LogIndex {
  return a > b ? a : b
}
