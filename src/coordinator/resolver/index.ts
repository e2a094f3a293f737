/** Finds and settles the prepared branches of dead applications. */
export { Resolver } from './resolver.ts'
export type { ResolverStatus } from './resolver-status.ts'
export { type TenantServer, tenantDatabases } from './tenant-databases.ts'
