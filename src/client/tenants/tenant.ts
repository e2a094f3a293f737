import type { AnyResource } from '../../databases/sql/index.ts'

/** What the rest of the client knows of a database that `Tenants` has opened. */
export interface Tenant {
  readonly database: AnyResource<unknown>
  /** The `Tenants` that opened it. */
  readonly owner: object
  /** The database of the option `servers` that is on the same server. */
  readonly server: AnyResource<unknown> | undefined
  /**
   * Runs `work` in the background and keeps the database open for it, unless this process has begun `task` in this tenant within
   * `everyMs`. `work` must not reject.
   */
  maintain(task: string, everyMs: number, work: () => Promise<unknown>): void
}

const tenants = new WeakMap<object, Tenant>()

export function tenantOf(resource: AnyResource<unknown>): Tenant | undefined {
  return tenants.get(resource)
}

export function registerTenant(tenant: Tenant): void {
  tenants.set(tenant.database, tenant)
}
