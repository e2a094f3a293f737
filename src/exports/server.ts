/** `concordat/server`: a coordinator in a process of the application's. */

export { ConfigError, type Logger } from '../base/index.ts'
export type { NodeStatus } from '../coordinator/admin-api/index.ts'
export { loadConfig, type ServerConfig } from '../coordinator/config/index.ts'
export { CoordinatorServer } from '../coordinator/server/index.ts'
