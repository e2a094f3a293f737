import type { FieldShape } from './shapes.ts'

const NUMBERS: ReadonlySet<string> = new Set('TINY SHORT INT24 LONG LONGLONG YEAR FLOAT DOUBLE'.split(' '))

/**
 * A value of one of Concordat's own statements, from the bytes that the server sent: a number, or text for everything
 * else. The application may have configured its pool to convert values (`typeCast`, `bigNumberStrings`, `dateStrings`).
 */
export function ownValue(field: FieldShape): unknown {
  const bytes = field.buffer()
  if (bytes === null) return null
  const text = Buffer.from(bytes).toString()
  return NUMBERS.has(field.type) ? Number(text) : text
}
