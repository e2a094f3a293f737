import { InvalidOptionsError, option } from '../../base/index.ts'
import type { AnyResource } from '../../databases/sql/index.ts'

/** Options of `Tenants`. */
export interface TenantsOptions<Database> {
  /**
   * Creates a pool for the database with this name, and returns it as `postgres()` or `mysql()` does, with the same name. It must not
   * connect. Recovery calls it too. The name may come from a user, so pass it as a setting of the pool, and not inside a URL.
   */
  readonly open: (name: string) => Database | Promise<Database>
  /** Closes what `open` has created. Default: `database.pool.end()`. */
  readonly close?: (database: Database) => unknown
  /**
   * For each server, the sizes of the open pools add up to at most this, which must be enough for two of them. Recovery may use one
   * more connection.
   */
  readonly connectionsMax: number
  /** One ordinary database on each server that has tenants, through which recovery lists its branches. A fleet must know it by the same name. */
  readonly servers?: readonly AnyResource<unknown>[]
  /** How long an unused pool stays open, from 1 ms. Default 10,000. */
  readonly idleMs?: number
}

const NAME_LENGTH_MAX = 255
const NOT_TEXT = /[\0\p{Cs}]/u

const isSqlDatabase = (value: unknown): boolean =>
  (value as Partial<AnyResource<unknown>> | undefined | null)?.server?.identify !== undefined

export const checkDatabase = option.rule<AnyResource<unknown>>(
  'a database, as postgres() or mysql() returns it',
  isSqlDatabase,
)

export const checkTenants = option.object({
  open: option.callback<(name: string) => unknown>(),
  close: option.withDefault(option.callback<(database: AnyResource<unknown>) => unknown>(), endPool),
  connectionsMax: option.whole(2, 100_000),
  servers: option.withDefault(
    option.rule<readonly AnyResource<unknown>[]>(
      'an array of databases, as postgres() or mysql() returns them',
      (value) => Array.isArray(value) && value.every(isSqlDatabase),
    ),
    [],
  ),
  idleMs: option.withDefault(option.milliseconds(1, 86_400_000), 10_000),
} satisfies option.ChecksOf<TenantsOptions<unknown>>)

/** @throws InvalidOptionsError */
export function checkName(name: unknown): void {
  if (typeof name === 'string' && name !== '' && name.length <= NAME_LENGTH_MAX && !NOT_TEXT.test(name)) return
  throw new InvalidOptionsError('name', `a string of 1 to ${NAME_LENGTH_MAX} characters, without NUL`, name)
}

/** @throws InvalidOptionsError if `close` is the default, and the database has no pool to end */
export function checkClose(close: unknown, database: object): void {
  if (close === endPool && (database as { readonly pool?: unknown }).pool === undefined)
    throw new InvalidOptionsError('close', 'a function that closes what open() has created', undefined)
}

/** mysql2's callback pool returns no promise. */
function endPool(database: AnyResource<unknown>): Promise<unknown> {
  const { pool } = database as unknown as { readonly pool: { end(done: () => void): Promise<unknown> | undefined } }
  return new Promise<unknown>((resolve, reject) => void pool.end(() => resolve(undefined))?.then(resolve, reject))
}
