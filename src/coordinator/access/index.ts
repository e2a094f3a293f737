/** Who may do what: roles, credentials, quotas and TLS options. */
export { accessDigest } from './access-change.ts'
export { AccessReloader } from './access-reloader.ts'
export type { Caller, Denial } from './authorization.ts'
export { Authorizer, actionOf } from './authorization.ts'
export type { ClientLimits } from './client-quota.ts'
export { ClientQuota, refuseViewer } from './client-quota.ts'
export type { Credentials } from './credentials.ts'
export { checkOwnCertificate, checkTlsFile, hasTokens, tlsOptionsOf } from './tls-options.ts'
