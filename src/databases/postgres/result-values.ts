import type { PostgresResult } from './driver.ts'

/** Type OIDs. */
const BOOLEAN = 16
const NUMBERS: ReadonlySet<number> = new Set([21, 23, 26, 700, 701])

/**
 * Parses a value that one of Concordat's own statements returned. Booleans, and numbers that JavaScript represents
 * exactly, are converted; everything else stays a string, including `bigint` and arrays (`{1,2}`).
 *
 * The application may have replaced the driver's parsers, so this code uses none of them.
 */
export function valueFrom(type: number, text: string): unknown {
  if (type === BOOLEAN) return text === 't'
  return NUMBERS.has(type) ? Number(text) : text
}

/** Drivers return an array either parsed or as the string `{a,b}`. */
export function elementsOf(value: unknown): readonly string[] {
  if (Array.isArray(value)) return value.map(String)
  return String(value ?? '')
    .split(/[{},]/)
    .filter((part) => part !== '')
}

/** The option `types` of a `pg` query. */
export const OWN_TYPES = { getTypeParser: (type: number) => (text: string) => valueFrom(type, text) }

/** A result of postgres.js whose rows are arrays: of bytes (`.raw()`), or of values (`.values()`). */
export interface JsListResult extends ReadonlyArray<Readonly<Record<number, unknown>>> {
  readonly columns?: readonly { readonly name: string; readonly type: number }[] | null
}

/**
 * The rows of a postgres.js result, keyed by the column names of the statement.
 *
 * @param rename the pool's `transform.column.from`, which the driver has applied to each column name
 */
export function namedRows(
  result: JsListResult,
  rename: ((name: string) => string) | undefined,
): PostgresResult['rows'] {
  const columns = result.columns ?? []
  const names = columns.map(({ name }) => name)
  // flatMap skips holes: when a server ends a session in the middle of a response, the driver leaves some in the next
  // session's first result.
  return result.flatMap((row) => {
    const values = columns.map(({ type }, index) => postgresValue(type, row[index]))
    if (rename === undefined) return [Object.fromEntries(names.map((name, index) => [name, values[index]]))]
    return [new Proxy({}, { get: (_row, name) => values[names.indexOf(rename(String(name)))] })]
  })
}

/** A value of a postgres.js row, which may be bytes. */
export function postgresValue(type: number, value: unknown): unknown {
  return value instanceof Uint8Array ? valueFrom(type, Buffer.from(value).toString()) : value
}
