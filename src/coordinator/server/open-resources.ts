import { resourceFromUrl } from '../../databases/from-url.ts'
import type { Resource } from '../../databases/sql/index.ts'
import type { ServerConfig } from '../config/index.ts'
import { ConfigError } from '../../base/index.ts'

/**
 * Creates the configured databases for the resolver, without connecting to them.
 *
 * @throws ConfigError when a URL's scheme does not fit its kind, DriverMissingError when a driver is not installed
 */
export async function openResources(resources: ServerConfig['resources']): Promise<readonly Resource<unknown>[]> {
  return await Promise.all(
    resources.map(async ({ name, kind, url, witness }) => {
      const resource = await resourceFromUrl(url, witness === undefined ? { name } : { name, witness })
      if (resource.kind === kind) return resource
      await resource.inDoubt.close()
      throw new ConfigError(
        `resource ${name}: its kind is ${kind}, but its URL is for ${resource.kind}; correct one of them`,
      )
    }),
  )
}
