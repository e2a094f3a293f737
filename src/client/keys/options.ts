import { InvalidOptionsError, option } from '../../base/index.ts'
import { type AnyResource, tableOptions } from '../../databases/sql/index.ts'
import type { TransactionOptions } from '../transaction.ts'

export const DEFAULT_KEY_TABLE = 'concordat_key'
export const DEFAULT_KEEP_MS = 86_400_000
const KEEP_MS_MAX = 100 * 366 * 86_400_000
const KEY_LENGTH_MAX = 1_024

/** Where and for how long a `Concordat` keeps idempotency keys. */
export interface KeyOptions {
  /** The database that keeps the keys, and takes part in every transaction that has one. Default: the deciding database. */
  readonly home?: AnyResource<unknown>
  /** Whether to create a missing table. Otherwise run `concordat.schema` in a migration. Default: the option `create`, or false. */
  readonly create?: boolean
  /** The name of the table, with or without a schema. Default `concordat_key`, in the deciding database with the schema of `table`. */
  readonly table?: string
  /** How long a key is kept at least after its callback has returned, from 1,000 ms. Default 86,400,000, a day. */
  readonly keepMs?: number
}

export const checkHome = option.methods<AnyResource<unknown>>(
  'a database, as postgres(), mysql() or mongodb() returns it',
  ['begin', 'keyStore'],
)

export const checkKeyOptions = option.object({
  home: option.optional(checkHome),
  create: option.optional(option.flag),
  table: option.optional(tableOptions(DEFAULT_KEY_TABLE).table),
  keepMs: option.withDefault(option.milliseconds(1_000, KEEP_MS_MAX), DEFAULT_KEEP_MS),
} satisfies option.ChecksOf<KeyOptions>)

export type KeySettings = ReturnType<typeof checkKeyOptions>

const checkScope = option.text(
  `a string that says who calls and for what, such as 'refund by user 7', so that a key can't return another request's result`,
)

/** The checked options of a call that has a key. */
export interface CallKey {
  readonly key: string
  readonly scope: string
  readonly fingerprint: string | undefined
  readonly keyHome: AnyResource<unknown> | undefined
}

/** @returns undefined if the call has no key @throws InvalidOptionsError */
export function checkCallKey({ key, scope, fingerprint, keyHome }: TransactionOptions): CallKey | undefined {
  if (fingerprint !== undefined && typeof fingerprint !== 'string')
    throw new InvalidOptionsError('fingerprint', 'a string, for example the body of the request', fingerprint)
  if (keyHome !== undefined) checkHome(keyHome, 'keyHome')
  if (key === undefined || key === null) return undefined
  const expected = `one string of 1 to ${KEY_LENGTH_MAX} characters, or undefined for no key`
  if (typeof key !== 'string' || key === '') throw new InvalidOptionsError('key', expected, key)
  if (key.length > KEY_LENGTH_MAX) throw new InvalidOptionsError('key', expected, key, `${key.length} characters long`)
  return { key, scope: checkScope(scope, 'scope'), fingerprint, keyHome }
}
