import type { Resource } from '../sql/index.ts'
import { DriverMissingError, pgClientIn } from '../sql/index.ts'
import type { PostgresDriver } from './driver.ts'
import { pgDriver } from './pg/driver.ts'
import type { PgPoolShape } from './pg/shapes.ts'
import { type PostgresOptions, PostgresResource, postgresDriver } from './postgres.ts'
import { APPLICATION_NAME } from './privileges.ts'

/** Enough for a resolver. Applications can't use up its sessions, because the pool is its own. */
const SESSIONS_MAX = 2
const CONNECT_MS_MAX = 5_000

/**
 * A PostgreSQL database by URL, with a small pool of its own, for resolvers and operators. Connects lazily.
 * Uses the driver `pg` or `postgres`, whichever is installed. `inDoubt.close()` closes the pool.
 *
 * @throws DriverMissingError when neither driver is installed
 * @example
 * import { postgresFromUrl } from 'concordat/postgres'
 *
 * const flights = await postgresFromUrl(process.env.FLIGHTS_URL!, { name: 'flights' })
 * // When the process no longer needs the database:
 * await flights.inDoubt.close()
 */
export function postgresFromUrl(url: string, options: PostgresOptions): Promise<Resource<unknown>> {
  return openPostgresUrl(url, options, undefined)
}

/** @param database replaces the one in the URL */
export async function openPostgresUrl(
  url: string,
  options: PostgresOptions,
  database: string | undefined,
  max = SESSIONS_MAX,
): Promise<Resource<unknown>> {
  const { driver, close } =
    (await openPg(url, database, max)) ?? (await openPostgresJs(url, database, max)) ?? noDriver()
  return new PostgresResource(options, driver, close)
}

interface OwnPool {
  readonly driver: PostgresDriver<unknown>
  readonly close: () => Promise<void>
}

async function openPg(url: string, database: string | undefined, max: number): Promise<OwnPool | undefined> {
  const loaded = await import(/* webpackIgnore: true */ 'pg').catch(() => undefined)
  if (loaded === undefined) return undefined
  const pool = new loaded.default.Pool({
    connectionString: url,
    Client: pgClientIn(loaded.default.Client, database),
    max,
    connectionTimeoutMillis: CONNECT_MS_MAX,
    allowExitOnIdle: true,
    application_name: APPLICATION_NAME,
  })
  // A lost idle session is replaced automatically. Without a listener the event would end the process.
  pool.on('error', () => {})
  return { driver: pgDriver(pool as unknown as PgPoolShape), close: () => pool.end() }
}

async function openPostgresJs(url: string, database: string | undefined, max: number): Promise<OwnPool | undefined> {
  const loaded = await import(/* webpackIgnore: true */ 'postgres').catch(() => undefined)
  if (loaded === undefined) return undefined
  const sql = loaded.default(url, {
    ...(database !== undefined && { database }),
    max,
    connect_timeout: CONNECT_MS_MAX / 1000,
    connection: { application_name: APPLICATION_NAME },
    onnotice: () => {},
  })
  return { driver: postgresDriver(sql), close: () => sql.end({ timeout: 1 }) }
}

function noDriver(): never {
  throw new DriverMissingError('no PostgreSQL driver is installed; run "npm install pg" (or "npm install postgres")')
}
