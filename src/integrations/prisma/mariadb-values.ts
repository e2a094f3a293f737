// Translates values between mysql2 and the driver `mariadb`, whose results Prisma's adapter expects.

/** `TypedParameter` of mysql2. */
export type ParameterTypes = Record<'LONG' | 'LONGLONG' | 'NEWDECIMAL', (value: unknown) => unknown>

/** A column as mysql2 describes it. */
interface Column {
  readonly name: string
  readonly columnType: number
  readonly characterSet: number
  readonly flags: number
  readonly extendedFormat?: string
}

/** A value as mysql2 shows it to `typeCast`. */
interface Field {
  readonly type: string
  readonly extendedFormat?: string
  string(encoding: string): string | null
  buffer(): Uint8Array | null
}

interface OkPacket {
  readonly affectedRows: number
  readonly insertId: number | string
}

/** The names that `mariadb` gives to the protocol's column types from 0, and from 245. */
const LOW_TYPES =
  'DECIMAL TINY SHORT INT FLOAT DOUBLE NULL TIMESTAMP BIGINT INT24 DATE TIME DATETIME YEAR NEWDATE VARCHAR BIT'.split(
    ' ',
  )
const HIGH_TYPES = 'JSON NEWDECIMAL ENUM SET TINY_BLOB MEDIUM_BLOB LONG_BLOB BLOB VAR_STRING STRING GEOMETRY'.split(' ')
const FIRST_HIGH_TYPE = 245
const VAR_STRING = 253
const UTF8MB4 = 45

/** They override every option of the application's pool that changes a result. */
export const RESULT_OPTIONS = {
  rowsAsArray: true,
  nestTables: false,
  dateStrings: true,
  supportBigNumbers: true,
  bigNumberStrings: true,
  typeCast(field: Field, next: () => unknown): unknown {
    if (field.type === 'JSON' || field.extendedFormat === 'json') return field.string('utf8')
    if (field.type === 'NEWDECIMAL' || field.type === 'DECIMAL') return field.string('ascii')
    return field.type === 'GEOMETRY' ? field.buffer() : next()
  },
} as const

/** mysql2 would send a number as a double and a bigint as a string, and the server would compute with both in floating point. */
export function toParameter(value: unknown, types: ParameterTypes): unknown {
  if (typeof value === 'bigint')
    return BigInt.asIntN(64, value) === value ? types.LONGLONG(value) : types.NEWDECIMAL(String(value))
  // Like the adapter's own driver, this sends the largest 32-bit integer as a double.
  if (typeof value === 'number') return (value | 0) === value && value < 2 ** 31 - 1 ? types.LONG(value) : value
  return value ?? null
}

export function toResult(result: unknown, columns: readonly unknown[] | undefined): unknown {
  if (columns === undefined) {
    const { affectedRows, insertId } = result as OkPacket
    return { affectedRows, insertId: BigInt(insertId) }
  }
  // A procedure returns several results, and Prisma can show only one.
  if (columns[0] === undefined || Array.isArray(columns[0])) return toResult((result as unknown[])[0], columns[0])
  return Object.assign(result as unknown[], { meta: (columns as readonly Column[]).map(toColumn) })
}

/** A result with one string. */
export function stringResult(value: string): unknown {
  return toResult([[value]], [{ name: 'value', columnType: VAR_STRING, characterSet: UTF8MB4, flags: 0 }])
}

function toColumn({ name, columnType, characterSet, flags, extendedFormat }: Column): object {
  const type = LOW_TYPES[columnType] ?? HIGH_TYPES[columnType - FIRST_HIGH_TYPE] ?? String(columnType)
  return { name: () => name, type, flags, dataTypeFormat: extendedFormat, collation: { index: characterSet } }
}
