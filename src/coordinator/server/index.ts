export { etcdPlaceOf, etcdPrefixOf, guard } from './open-log.ts'
export type { ServerSeams } from './seams.ts'
export { CoordinatorServer } from './server.ts'
