import { DriverMissingError } from '../sql/index.ts'
import type { PostgresResult } from './driver.ts'

/** Type OIDs. */
const BOOLEAN = 16
const BIGINT = 20
const UUID = 2950
const TEXTS: ReadonlySet<number> = new Set([19, 25, 1043])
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

/** Values that a parser of the type must preserve. */
function samplesOf(type: number): readonly string[] {
  if (type === BOOLEAN) return ['t', 'f']
  if (type === UUID) return ['0190a1b2-c3d4-7e5f-8a6b-7c8d9e0f1a2b']
  if (type === BIGINT) return ['0', '1750000000123']
  if (NUMBERS.has(type)) return ['0', '32767']
  return TEXTS.has(type) ? ['', 'aB_c-0 1/2', '17'] : []
}

/** The server's text for a value, or undefined if it is of no known kind. */
function textOf(value: unknown): string | undefined {
  if (typeof value === 'boolean') return value ? 't' : 'f'
  if (Array.isArray(value)) return `{${value.join(',')}}`
  return ['string', 'number', 'bigint'].includes(typeof value) ? String(value) : undefined
}

/**
 * What `valueFrom` would have returned, if the driver has applied one of the application's parsers instead.
 *
 * @throws DriverMissingError if that parser loses information. A commit row must never be read as an abort row
 */
export function reparsed(type: number, value: unknown, parse: (text: string) => unknown): unknown {
  const text = value === null ? null : textOf(value)
  if (text !== undefined && samplesOf(type).every((sample) => textOf(parse(sample)) === sample))
    return text === null ? null : valueFrom(type, text)
  throw new DriverMissingError(
    `this pool's parser for the type with OID ${type} returns values that Concordat does not recognize, and its driver also applies it to Concordat's own statements; use the default parser for that type, or another pool`,
  )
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
 * @param parserOf the pool's parser for a type, if the rows have values
 */
export function namedRows(
  result: JsListResult,
  rename: ((name: string) => string) | undefined,
  parserOf?: (type: number) => (text: string) => unknown,
): PostgresResult['rows'] {
  const columns = result.columns ?? []
  const names = columns.map(({ name }) => name)
  return Array.from(result, (row) => {
    const values = columns.map(({ type }, index) =>
      parserOf === undefined ? postgresValue(type, row[index]) : reparsed(type, row[index], parserOf(type)),
    )
    if (rename === undefined) return Object.fromEntries(names.map((name, index) => [name, values[index]]))
    return new Proxy({}, { get: (_row, name) => values[names.indexOf(rename(String(name)))] })
  })
}

/** A value of a postgres.js row, which may be bytes. */
export function postgresValue(type: number, value: unknown): unknown {
  return value instanceof Uint8Array ? valueFrom(type, Buffer.from(value).toString()) : value
}
