export type Value = string | number | null

/**
 * The result of one statement: rows as arrays, because drivers may rename columns, and the number of rows found or
 * changed.
 */
export interface SqlResult {
  readonly rows: readonly (readonly unknown[])[]
  readonly count: number
}

/** A statement that is sent often with the same text. postgres.js prepares it, unless its pool has `prepare: false`. */
export interface Frequent {
  readonly text: string
  readonly numbered: string
}

export function frequent(text: string): Frequent {
  return { text, numbered: numbered(text) }
}

/**
 * Sends a statement with `?` for each value. Its effect and its result do not depend on the session's settings or the
 * pool's options. A number in a result may arrive as a string.
 */
export type Send = (text: string | Frequent, ...values: readonly Value[]) => Promise<SqlResult>

/** Our statements have no `?` in a string literal, but the name of a schema may have one. */
const PLACEHOLDER = /"[^"]*"|`[^`]*`|\?/g

/** Replaces each `?` with what `fill` returns for its position, from 0. */
export function filled(text: string, fill: (index: number) => string): string {
  let index = 0
  return text.replace(PLACEHOLDER, (found) => (found === '?' ? fill(index++) : found))
}

/** Converts `?` to PostgreSQL's `$1`, `$2` and so on. */
export function numbered(text: string | Frequent): string {
  return typeof text === 'string' ? filled(text, (index) => `$${index + 1}`) : text.numbered
}

export function textOf(text: string | Frequent): string {
  return typeof text === 'string' ? text : text.text
}
