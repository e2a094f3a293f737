import type { Resource } from '../sql/index.ts'
import { DriverMissingError } from '../sql/index.ts'
import { mysqlDriver } from './driver.ts'
import { type MysqlOptions, MysqlResource } from './mysql.ts'

/** Enough for a resolver. Applications can't use up its sessions, because the pool is its own. */
const SESSIONS_MAX = 2
const CONNECT_MS_MAX = 5_000

/**
 * A MariaDB or MySQL database by URL (`mysql://` or `mariadb://`), with a small pool of its own, for resolvers and
 * operators. Connects lazily. `inDoubt.close()` closes the pool.
 *
 * @param database replaces the one in the URL
 * @throws DriverMissingError when mysql2 is not installed
 */
export async function mysqlFromUrl(
  url: string,
  options: MysqlOptions,
  database?: string,
  sessionsMax = SESSIONS_MAX,
): Promise<Resource<unknown>> {
  const loaded = await import(/* webpackIgnore: true */ 'mysql2').catch((cause: unknown) => {
    throw new DriverMissingError('no MySQL driver is installed; run "npm install mysql2"', { cause })
  })
  const uri = url.replace(/^mariadb:/, 'mysql:')
  const pool = loaded.default.createPool({
    uri,
    ...(database !== undefined && { database }),
    connectionLimit: sessionsMax,
    connectTimeout: CONNECT_MS_MAX,
  })
  const close = (): Promise<void> => new Promise((resolve) => pool.end(() => resolve()))
  return new MysqlResource(options, mysqlDriver(pool), close)
}
