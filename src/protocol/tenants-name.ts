/**
 * The participant name of all branches in the tenants of a server. It does not contain a tenant's own name, which is a user's text.
 *
 * XA covers the whole server, so in MySQL the configured database can list and end them itself. In PostgreSQL it can't, and would take
 * them for ended. No configuration accepts their name, so a coordinator that knows nothing of tenants keeps their decisions.
 *
 * @param server the configured database on that server
 */
export function tenantsName(server: { readonly name: string; readonly kind: string }): string {
  return server.kind === 'postgres' ? `${server.name}/tenants` : server.name
}
