/** A stored value. Numbers are finite, and -0 is stored as 0. */
export type KvValue = string | number | Uint8Array

/** Whether two values have the same type and content. Two missing values are equal. */
export function sameValue(a: KvValue | undefined, b: KvValue | undefined): boolean {
  if (!(a instanceof Uint8Array) || !(b instanceof Uint8Array)) return a === b
  return a.length === b.length && a.every((byte, index) => byte === b[index])
}

/** Encodes a value as a string that is equal for equal values only. */
export function valueText(value: KvValue): string {
  if (value instanceof Uint8Array) return `b${Buffer.from(value).toString('latin1')}`
  // 0 and -0 are the same.
  return typeof value === 'number' ? `n${value === 0 ? 0 : value}` : `t${value}`
}

/** A short form of a value for messages, in one line. */
export function describeValue(value: KvValue | undefined): string {
  if (value === undefined) return 'nothing'
  if (value instanceof Uint8Array) return `${value.length} bytes`
  if (typeof value === 'number') return String(value)
  return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value)
}
