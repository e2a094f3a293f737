import type { Resource } from './sql/index.ts'
import { ResourceMisconfiguredError } from './sql/index.ts'

export interface ResourceFromUrlOptions {
  readonly name: string
  /** See MysqlOptions and PostgresOptions. */
  readonly witness?: boolean | string
  readonly allowUnflushed?: boolean
  /** Another database of the same server. Its name may be any string. */
  readonly database?: string | undefined
}

/**
 * A database by URL with its own small pool, for resolvers and `check`. Connects lazily; `inDoubt.close()` closes the
 * pool. Loads only the adapter that the URL needs.
 * @throws ResourceMisconfiguredError when the URL's scheme is none of postgres, postgresql, mysql, mariadb
 * @throws DriverMissingError when the driver is not installed
 */
export async function resourceFromUrl(
  url: string,
  options: ResourceFromUrlOptions,
  sessionsMax?: number,
): Promise<Resource<unknown>> {
  const scheme = /^(\w+):/.exec(url)?.[1]
  switch (scheme) {
    case 'postgres':
    case 'postgresql':
      return (await import('./postgres/index.ts')).openPostgresUrl(url, options, options.database, sessionsMax)
    case 'mysql':
    case 'mariadb':
      return (await import('./mysql/index.ts')).mysqlFromUrl(url, options, options.database, sessionsMax)
    default:
      // The URL may contain a password, so the message does not repeat it.
      throw new ResourceMisconfiguredError(
        options.name,
        `the scheme of its URL is ${JSON.stringify(scheme ?? '')}; use postgres:// or mysql:// (mariadb:// too).`,
      )
  }
}
