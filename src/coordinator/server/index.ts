/** The coordinator process: listens for connections and wires the other modules together. */
export { etcdConnectionOf, etcdPrefixOf, guardPayload } from './open-log.ts'

export { CoordinatorServer } from './server.ts'
