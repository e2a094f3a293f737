export { accessDigest } from './access-change.ts'
export { isReserved } from './access-config.ts'
export { AccessReloader } from './access-reloader.ts'
export { askEtcd, type EtcdMember } from './ask-etcd.ts'
export * from './asking/index.ts'
export { type TakenBackup, takeBackup } from './backup-client.ts'
export type { ServerConfig, ServerConfigInput } from './config.ts'
export { configKeys, loadConfig, loadConfigAs } from './config-file.ts'
export type { Override } from './config-source.ts'
export { databaseParticipant } from './database-participants.ts'
export { readDatabaseUrl } from './database-url.ts'
export { type DirectAnswer, DirectDatabases } from './direct-databases.ts'
export { type DurationSeries, Durations, REQUEST_SECONDS } from './durations.ts'
export { HttpThread } from './http-thread.ts'
export { type Caller, InboundAccess } from './inbound-access.ts'
export type { InspectedDatabase } from './inspected.ts'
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
} from './offline.ts'
export type { ServerSeams } from './seams.ts'
export { CoordinatorServer } from './server.ts'
export { askServices, type ServiceAnswer } from './services/ask-services.ts'
export { HttpStatusError } from './services/http-call.ts'
export type { HttpExchange, HttpPlace, HttpRequest, HttpResponse } from './services/http-exchange.ts'
export { HttpService } from './services/http-service.ts'
export { checkTlsFile, tlsOptionsOf } from './tls-options.ts'
export { witnessTableOf } from './witness-table-of.ts'
