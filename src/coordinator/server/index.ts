export { type TakenBackup, takeBackup } from '../../operator/backup/backup-client.ts'
export {
  type BackupSummary,
  checkRecoverable,
  type DirectoryReport,
  type Forced,
  inspectData,
  type Restored,
  recoverData,
  restoreData,
  restoreDataIntoEtcd,
  verifyBackup,
} from '../../operator/backup/offline.ts'
export { type DirectAnswer, DirectDatabases } from '../../operator/cli/settle/direct-databases.ts'
export { askEtcd, type EtcdMember } from '../../operator/doctor/ask-etcd.ts'
export { askServices, type ServiceAnswer } from '../../operator/doctor/ask-services.ts'
export { type DurationSeries, Durations, REQUEST_SECONDS } from '../../operator/http-thread/durations.ts'
export { HttpThread } from '../../operator/http-thread/http-thread.ts'
export { accessDigest } from '../access/access-change.ts'
export { AccessReloader } from '../access/access-reloader.ts'
export { type Caller, InboundAccess } from '../access/authorization.ts'
export { checkTlsFile, tlsOptionsOf } from '../access/tls-options.ts'
export * from '../admin-api/index.ts'
export { isReserved } from '../config/access-config.ts'
export type { ServerConfig, ServerConfigInput } from '../config/config.ts'
export { configKeys, loadConfig, loadConfigAs } from '../config/config-file.ts'
export type { Override } from '../config/config-source.ts'
export { readDatabaseUrl } from '../config/database-url.ts'
export { witnessTableOf } from '../config/witness-table-of.ts'
export { databaseParticipant } from '../participants/database-participants.ts'
export { HttpStatusError } from '../participants/http/http-call.ts'
export type { HttpExchange, HttpPlace, HttpRequest, HttpResponse } from '../participants/http/http-exchange.ts'
export { HttpService } from '../participants/http/http-service.ts'
export type { InspectedDatabase } from '../participants/inspected.ts'
export type { ServerSeams } from './seams.ts'
export { CoordinatorServer } from './server.ts'
