import { resourceFromUrl } from '../../databases/from-url.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { databaseLocationOf, type ServerConfig } from '../config/index.ts'
import type { TenantServer } from '../resolver/index.ts'

/** The configured databases with `tenants: true`. A tenant is opened with the URL of that database, and its own name. */
export function tenantServersOf(
  configured: ServerConfig['resources'],
  resources: readonly Resource<unknown>[],
): readonly TenantServer[] {
  return configured.flatMap(({ name, url, tenants }): TenantServer | [] => {
    const server = resources.find((each) => each.name === name)
    if (tenants !== true || server === undefined) return []
    const locations = new Set(configured.map((each) => databaseLocationOf(each.url)))
    const address = databaseLocationOf(url).slice(0, -new URL(url).pathname.length || undefined)
    return {
      server,
      isConfigured: (database) => locations.has(`${address}/${encodeURIComponent(database)}`),
      async visit(database, work) {
        const tenant = await resourceFromUrl(url, { name: database, database })
        try {
          await assertBeside(tenant, server)
          return await work(tenant)
        } finally {
          await tenant.inDoubt.close()
        }
      },
    }
  })
}

/** A pooler may lead a name anywhere. There the branch would be unknown, and nothing would report that. */
async function assertBeside(tenant: Resource<unknown>, server: Resource<unknown>): Promise<void> {
  const [found, expected] = await Promise.all([tenant.server!.identify(), server.server!.identify()])
  if (found.run !== expected.run || found.database !== tenant.name)
    throw new Error(`with its name, the URL of "${server.name}" leads to another database or server`)
}
