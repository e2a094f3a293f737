export { Resolver } from './resolver.ts'
export type { ResolverStatus } from './resolver-status.ts'
