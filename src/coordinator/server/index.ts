export { etcdPlaceOf, etcdPrefixOf, guard } from './open-log.ts'
export type { HeldBranches, InstanceRegistry } from './participant-session.ts'
export type { ChosenSeams, ServerSeams } from './seams.ts'
export { CoordinatorServer } from './server.ts'
