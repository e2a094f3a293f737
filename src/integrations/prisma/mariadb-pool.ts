import { ambientTransaction, DriverMissingError, type Method, refuse } from '../../databases/sql/index.ts'
import { answerThroughPrisma } from '../../workflows/sql-tables/index.ts'
import { type ParameterTypes, RESULT_OPTIONS, stringResult, toParameter, toResult } from './mariadb-values.ts'

/** The key of the function from which `protectPrisma()` gets a pool that works. Two copies of this package share it. */
export const ACTIVATE = Symbol.for('concordat.mariadbPool.2')

type Send = (request: { readonly sql: string }, values?: readonly unknown[]) => Promise<unknown>

/** What Prisma's adapter uses of a connection of the driver `mariadb`. */
interface MariadbConnection extends Record<'query' | 'execute', Send>, Record<'on' | 'off', Method> {
  release(): void
}

/** What it uses of a pool. */
export interface MariadbPool extends Record<'query' | 'execute', Send> {
  getConnection(): Promise<MariadbConnection>
  end(): Promise<void>
  readonly [ACTIVATE]: () => Promise<MariadbPool>
}

/** mysql2's promise pool. */
interface PromisePool {
  readonly pool: object
  getConnection(): Promise<PromiseConnection>
  end(): Promise<void>
}

interface PromiseConnection extends Record<'query' | 'execute' | 'unprepare' | 'release', Method> {
  readonly connection: Record<'on' | 'removeListener', Method>
}

/**
 * Presents a wrapped mysql2 pool as a pool of the driver `mariadb`, for Prisma's adapter. The client must also go through
 * `protectPrisma()`. Needs mysql2 3.24 or later.
 *
 * @param database the result of `mysql()`
 * @typeParam Pool inferred from the adapter's parameter, so that Concordat needs no types of `mariadb`
 * @throws DriverMissingError if `database` is something else
 * @example
 * import { PrismaMariaDb } from '@prisma/adapter-mariadb'
 * import { mariadbPool } from 'concordat/prisma'
 *
 * const adapter = new PrismaMariaDb(mariadbPool(hotels))
 */
export function mariadbPool<Pool = unknown>(database: { readonly name: string; readonly pool: object }): Pool {
  const given = database?.pool as (PromisePool & { promise?(): PromisePool }) | undefined
  if (typeof database?.name !== 'string' || typeof given?.getConnection !== 'function')
    throw new DriverMissingError('mariadbPool() needs the result of mysql(pool, { name }), not a pool.')
  return poolOver(given.promise?.() ?? given, database.name, undefined) as Pool
}

/** @param types undefined for the pool that the application gets, which refuses work. Each protected client gets one of its own */
function poolOver(pool: PromisePool, name: string, types: ParameterTypes | undefined): MariadbPool {
  const once =
    (method: 'query' | 'execute'): Send =>
    async (request, values) => {
      // The adapter asks for the server's version while it connects. That is its only statement without values.
      if (values !== undefined && types === undefined) throw unprotected(name)
      const connection = connectionOver(await pool.getConnection(), types!)
      return connection[method](request, values).finally(connection.release)
    }
  return {
    query: once('query'),
    execute: once('execute'),
    async getConnection() {
      if (types === undefined) throw unprotected(name)
      return connectionOver(await pool.getConnection(), types)
    },
    end: () => pool.end(),
    [ACTIVATE]: async () => poolOver(pool, name, await parameterTypesOf(pool)),
  }
}

function connectionOver(connection: PromiseConnection, types: ParameterTypes): MariadbConnection {
  return {
    async query({ sql }, values) {
      const own = answerThroughPrisma(connection, sql)
      if (own !== undefined) return stringResult(await own)
      const [result, columns] = await connection.query({ sql, ...RESULT_OPTIONS }, values)
      return toResult(result, columns)
    },
    async execute({ sql }, values = []) {
      const own = answerThroughPrisma(connection, sql)
      if (own !== undefined) return stringResult(await own)
      const options = { sql, ...RESULT_OPTIONS }
      const parameters = values.map((value) => toParameter(value, types))
      try {
        const [result, columns] = await connection.execute(options, parameters)
        return toResult(result, columns)
      } finally {
        // Prisma's SQL varies with the length of each list, so mysql2's cache would use up the server's `max_prepared_stmt_count`.
        unprepare(connection, options)
      }
    },
    on: (event, listener) => connection.connection.on(event, listener),
    off: (event, listener) => connection.connection.removeListener(event, listener),
    release: () => connection.release(),
  }
}

function unprepare(connection: PromiseConnection, options: object): void {
  try {
    connection.unprepare(options)
  } catch {
    // The connection is closed, and its statements are gone.
  }
}

/** mysql2 recognizes a typed parameter by its class, so the class must come from the pool's own copy of the driver. */
async function parameterTypesOf({ pool }: PromisePool): Promise<ParameterTypes> {
  const loaded = await import(/* webpackIgnore: true */ 'mysql2').catch(() => undefined)
  const driver = loaded?.default as { Pool: new () => object; TypedParameter?: ParameterTypes } | undefined
  if (driver?.TypedParameter !== undefined && pool instanceof driver.Pool) return driver.TypedParameter
  throw new DriverMissingError(
    'mariadbPool() needs mysql2 3.24 or later, and the pool must come from the copy that Concordat imports. ' +
      'See "npm ls mysql2". In Next.js, add mysql2 to serverExternalPackages.',
  )
}

function unprotected(name: string): Error {
  const message = `The Prisma client of "${name}" is not protected. Pass it to protectPrisma() of concordat/prisma before it connects.`
  const tx = ambientTransaction()
  return tx === undefined ? new DriverMissingError(message) : refuse(message, tx)
}
