export { etcdConnectionOf, etcdPrefixOf, guardPayload } from './open-log.ts'
export type { ServerSeams } from './seams.ts'
export { CoordinatorServer } from './server.ts'
