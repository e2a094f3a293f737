import { AsyncResource } from 'node:async_hooks'
import type { Readable } from 'node:stream'
import {
  DriverMissingError,
  keepContext,
  type Method,
  type StatementQueue,
  snapshot,
  watchStall,
} from '../../sql/index.ts'
import type { CoreConnectionShape } from '../shapes.ts'
import { sqlOf } from './statement-text.ts'

/** Enough for the values of a bulk insert: parameters, rows, columns, and a date or a buffer. */
const DEPTH_MAX = 4
const SETS_OBJECT = /\bset\s+[?:]/i

/**
 * The statement and its values, without the callback. The driver's `query` reads all values during the call, so the application may change
 * them while the statement waits for its turn.
 */
export function copyArguments(method: string, [given, values]: readonly unknown[]): readonly unknown[] {
  assertMysql2Call(given)
  const copy = method === 'query' ? copyValue : snapshot
  const statement = snapshot(given) as { values?: unknown }
  if (statement !== given && statement.values !== undefined) statement.values = copy(statement.values)
  return values === undefined || typeof values === 'function' ? [statement] : [statement, copy(values)]
}

/** The arguments of a call in its turn. The driver would create and read the file of a LOAD DATA in its connection's context. */
export function watchInfile(args: readonly unknown[], queue: StatementQueue): readonly unknown[] {
  const statement = args[0] as { readonly infileStreamFactory?: Method } | undefined
  const factory = statement?.infileStreamFactory
  if (!factory || statement.constructor !== Object) return args
  const infileStreamFactory = AsyncResource.bind((path: string) => {
    const source: Readable = factory(path)
    keepContext(source, ['read'])
    // The driver pauses the source while the server does not read.
    watchStall(queue, source, () => (source.readable ? (source.isPaused() ? 'server' : 'application') : 'nothing'))()
    return source
  })
  return args.with(0, { ...statement, infileStreamFactory })
}

/** Prisma's adapter takes any pool for one of the driver `mariadb`, and would misread every result. Only that driver has this option. */
export function assertMysql2Call(statement: unknown): void {
  if (typeof statement !== 'object' || statement === null || !('bitOneIsBoolean' in statement)) return
  throw new DriverMissingError(
    "Prisma's adapter cannot use a mysql2 pool directly. Use new PrismaMariaDb(mariadbPool(database)) and protectPrisma(), both of concordat/prisma.",
  )
}

/** The error that the driver's `execute` throws during the call, in its words. The callback gets any other one. */
export function bindError(values: unknown): TypeError | undefined {
  if (!Array.isArray(values) || !values.includes(undefined)) return undefined
  return new TypeError('Bind parameters must not contain undefined. To pass SQL NULL specify JS null')
}

function copyValue(value: unknown, depth = DEPTH_MAX): unknown {
  if (typeof value !== 'object' || value === null || depth === 0) return value
  if (Array.isArray(value)) return value.map((each) => copyValue(each, depth - 1))
  if (value.constructor === Date) return new Date(value)
  if (Buffer.isBuffer(value)) return Buffer.from(value)
  if (!isRecord(value)) return value
  const fields = Object.entries(value).map(([key, each]) => [key, copyValue(each, depth - 1)])
  return Object.setPrototypeOf(Object.fromEntries(fields), Object.getPrototypeOf(value))
}

/** Whether the driver reads only the object's own fields. A copy would lack the private state of any other. */
function isRecord(value: object): boolean {
  if ('toSqlString' in value || Symbol.toStringTag in value) return false
  for (
    let type = Object.getPrototypeOf(value);
    type && Object.getPrototypeOf(type);
    type = Object.getPrototypeOf(type)
  ) {
    const members = Object.entries(Object.getOwnPropertyDescriptors(type))
    if (members.some(([name, { get }]) => get !== undefined || name === 'toString' || name === 'toJSON')) return false
  }
  return true
}

/** The SQL of a call, with the names for which its placeholders stand: `??`, `raw()`, and the object in `UPDATE … SET ?`. */
export function withNames(
  connection: CoreConnectionShape,
  [statement, values]: readonly unknown[],
): string | undefined {
  const sql = sqlOf(statement)
  if (sql === undefined) return undefined
  const given = (typeof values === 'function' ? undefined : values) ?? (statement as { values?: unknown }).values ?? []
  const objects = listOf(given).filter(isObject)
  const expands = objects.length > 0 && (SETS_OBJECT.test(sql) || objects.some((each) => 'toSqlString' in each))
  return expands || sql.includes('??') ? connection.format(sql, given) : sql
}

/** An object may be the only value, or have those of named placeholders. */
function listOf(given: NonNullable<unknown>): readonly unknown[] {
  if (Array.isArray(given)) return given
  return given.constructor === Object ? [given, ...Object.values(given)] : [given]
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null
}
