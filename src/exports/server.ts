/** `concordat/server`: a coordinator in a process of the application's. */

import type { ServerConfig } from '../coordinator/config/index.ts'
import type { ServiceAnswer } from '../operator/doctor/index.ts'

export { ConfigError, type Logger } from '../base/index.ts'
export type { NodeStatus } from '../coordinator/admin-api/index.ts'
export {
  loadConfig,
  type ServerConfig,
  type ServerConfigInput,
} from '../coordinator/config/index.ts'
export { CoordinatorServer } from '../coordinator/server/index.ts'

// Deprecated: internals that earlier releases exported by accident. They stay because programs may import them.

export type {
  /** @deprecated use `Logger` */
  Logger as ServerLogger,
} from '../base/index.ts'
export type {
  /** @deprecated internal to the `concordat` command */
  LateDecisions,
} from '../coordinator/admin-api/index.ts'
export {
  /** @deprecated internal to the `concordat` command */
  AdminRefusedError,
  /** @deprecated internal to the `concordat` command */
  type AskOptions,
  /** @deprecated internal to the `concordat` command */
  askLeader,
  /** @deprecated internal to the `concordat` command */
  askOwnInDoubt,
  /** @deprecated internal to the `concordat` command */
  askOwnMembers,
  /** @deprecated internal to the `concordat` command */
  askStatus,
  /** @deprecated internal to the `concordat` command */
  assertMeant,
  /** @deprecated internal to the `concordat` command */
  type ConfiguredResource,
  /** @deprecated internal to the `concordat` command */
  CoordinatorUnreachableError,
  /** @deprecated internal to the `concordat` command */
  type EndedBranch,
  /** @deprecated internal to the `concordat` command */
  type ForceAnswer,
  /** @deprecated internal to the `concordat` command */
  type ForceStanding,
  /** @deprecated internal to the `concordat` command */
  type InDoubtAnswer,
  /** @deprecated internal to the `concordat` command */
  type InDoubtBranch,
  /** @deprecated internal to the `concordat` command */
  type InDoubtResource,
  /** @deprecated internal to the `concordat` command */
  type LeaderQuestionName as Method,
  /** @deprecated internal to the `concordat` command */
  type LeaderQuestions,
  /** @deprecated internal to the `concordat` command */
  type Meant,
  /** @deprecated internal to the `concordat` command */
  type MemberStatus,
  /** @deprecated internal to the `concordat` command */
  type ParticipantStatus,
  /** @deprecated internal to the `concordat` command */
  type ResourceStatus,
  /** @deprecated internal to the `concordat` command */
  type SettleAnswer,
  /** @deprecated internal to the `concordat` command */
  type SettlementsAnswer,
  /** @deprecated internal to the `concordat` command */
  type TransactionCounts,
} from '../coordinator/admin-api/index.ts'
export {
  /** @deprecated internal to the `concordat` command */
  configKeys,
  /** @deprecated internal to the `concordat` command */
  type FlagOverride as Override,
  /** @deprecated internal to the `concordat` command */
  loadConfigAs,
} from '../coordinator/config/index.ts'
export {
  /** @deprecated internal to the coordinators */
  type HttpExchange,
  /** @deprecated internal to the coordinators */
  type HttpPlace,
  /** @deprecated internal to the coordinators */
  type HttpRequest,
  /** @deprecated internal to the coordinators */
  type HttpResponse,
  /** @deprecated internal to the coordinators */
  HttpService,
  /** @deprecated internal to the coordinators */
  HttpStatusError,
} from '../coordinator/participants/index.ts'
export type {
  /** @deprecated for Concordat's own tests */
  ServerSeams,
} from '../coordinator/server/index.ts'
export {
  /** @deprecated internal to the `concordat` command */
  type BackupSummary,
  /** @deprecated internal to the `concordat` command */
  checkRecoverable,
  /** @deprecated internal to the `concordat` command */
  type DirectoryReport,
  /** @deprecated internal to the `concordat` command */
  type Forced,
  /** @deprecated internal to the `concordat` command */
  inspectData,
  /** @deprecated internal to the `concordat` command */
  type Restored,
  /** @deprecated internal to the `concordat` command */
  recoverData,
  /** @deprecated internal to the `concordat` command */
  restoreData,
  /** @deprecated internal to the `concordat` command */
  type TakenBackup,
  /** @deprecated internal to the `concordat` command */
  takeBackup,
  /** @deprecated internal to the `concordat` command */
  verifyBackup,
} from '../operator/backup/index.ts'
export type {
  /** @deprecated internal to the `concordat` command */
  ServiceAnswer,
} from '../operator/doctor/index.ts'
export {
  /** @deprecated internal to the `concordat` command */
  parseEndpoint as parseAddress,
} from '../protocol/wire/index.ts'

/** @deprecated internal to the `concordat` command */
export async function askServices(config: ServerConfig): Promise<readonly ServiceAnswer[]> {
  // On demand, because the doctor brings the client and the key-value store with it.
  return (await import('../operator/doctor/index.ts')).askServices(config)
}
