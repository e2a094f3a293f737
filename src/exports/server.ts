/** `concordat/server`: a coordinator in a process of the application's. */

// Names marked as deprecated are parts of Concordat itself. Earlier releases exported them by accident, so programs may import them.

export type { Logger as ServerLogger } from '../base/index.ts'
export { ConfigError } from '../base/index.ts'
export type {
  /** @deprecated a part of the `concordat` command */
  LateDecisions,
} from '../coordinator/admin-api/index.ts'
export {
  /** @deprecated a part of the `concordat` command */
  AdminRefusedError,
  /** @deprecated a part of the `concordat` command */
  type AskOptions,
  /** @deprecated a part of the `concordat` command */
  askLeader,
  /** @deprecated a part of the `concordat` command */
  askOwnInDoubt,
  /** @deprecated a part of the `concordat` command */
  askOwnMembers,
  /** @deprecated a part of the `concordat` command */
  askStatus,
  /** @deprecated a part of the `concordat` command */
  assertMeant,
  /** @deprecated a part of the `concordat` command */
  type ConfiguredResource,
  /** @deprecated a part of the `concordat` command */
  CoordinatorUnreachableError,
  /** @deprecated a part of the `concordat` command */
  type EndedBranch,
  /** @deprecated a part of the `concordat` command */
  type ForceAnswer,
  /** @deprecated a part of the `concordat` command */
  type ForceStanding,
  /** @deprecated a part of the `concordat` command */
  type InDoubtAnswer,
  /** @deprecated a part of the `concordat` command */
  type InDoubtBranch,
  /** @deprecated a part of the `concordat` command */
  type InDoubtResource,
  /** @deprecated a part of the `concordat` command */
  type LeaderQuestionName as Method,
  /** @deprecated a part of the `concordat` command */
  type LeaderQuestions,
  /** @deprecated a part of the `concordat` command */
  type Meant,
  /** @deprecated a part of the `concordat` command */
  type MemberStatus,
  type NodeStatus,
  /** @deprecated a part of the `concordat` command */
  type ParticipantStatus,
  /** @deprecated a part of the `concordat` command */
  type ResourceStatus,
  /** @deprecated a part of the `concordat` command */
  type SettleAnswer,
  /** @deprecated a part of the `concordat` command */
  type SettlementsAnswer,
  /** @deprecated a part of the `concordat` command */
  type TransactionCounts,
} from '../coordinator/admin-api/index.ts'
export {
  /** @deprecated a part of the `concordat` command */
  configKeys,
  loadConfig,
  /** @deprecated a part of the `concordat` command */
  loadConfigAs,
  /** @deprecated a part of the `concordat` command */
  type Override,
  type ServerConfig,
  type ServerConfigInput,
} from '../coordinator/config/index.ts'
export {
  /** @deprecated a part of the coordinators */
  type HttpExchange,
  /** @deprecated a part of the coordinators */
  type HttpPlace,
  /** @deprecated a part of the coordinators */
  type HttpRequest,
  /** @deprecated a part of the coordinators */
  type HttpResponse,
  /** @deprecated a part of the coordinators */
  HttpService,
  /** @deprecated a part of the coordinators */
  HttpStatusError,
} from '../coordinator/participants/index.ts'
export {
  CoordinatorServer,
  /** @deprecated for Concordat's own tests */
  type ServerSeams,
} from '../coordinator/server/index.ts'
export {
  /** @deprecated a part of the `concordat` command */
  type BackupSummary,
  /** @deprecated a part of the `concordat` command */
  checkRecoverable,
  /** @deprecated a part of the `concordat` command */
  type DirectoryReport,
  /** @deprecated a part of the `concordat` command */
  type Forced,
  /** @deprecated a part of the `concordat` command */
  inspectData,
  /** @deprecated a part of the `concordat` command */
  type Restored,
  /** @deprecated a part of the `concordat` command */
  recoverData,
  /** @deprecated a part of the `concordat` command */
  restoreData,
  /** @deprecated a part of the `concordat` command */
  type TakenBackup,
  /** @deprecated a part of the `concordat` command */
  takeBackup,
  /** @deprecated a part of the `concordat` command */
  verifyBackup,
} from '../operator/backup/index.ts'
export {
  /** @deprecated a part of the `concordat` command */
  askServices,
  /** @deprecated a part of the `concordat` command */
  type ServiceAnswer,
} from '../operator/doctor/index.ts'
export {
  /** @deprecated a part of the `concordat` command */
  parseEndpoint as parseAddress,
} from '../protocol/wire/index.ts'
