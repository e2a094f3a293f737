import { spanBytes } from '../locks/index.ts'
import type { PreparedRow } from './records.ts'

/** Largest size of a lock in a record, besides its span. */
export const LOCK_BYTES = 6

/** Size of an effect in a record. @param length of the value; undefined if it removes the key */
export function effectBytes(key: string, length: number | undefined): number {
  return 7 + key.length + (length ?? 0)
}

/** Upper bound of a row's size in the log. */
export function rowBytes({ locks, effects }: PreparedRow): number {
  let bytes = 40
  for (const { span } of locks) bytes += LOCK_BYTES + spanBytes(span)
  for (const { key, value } of effects) bytes += effectBytes(key, value?.length)
  return bytes
}
