export { ConcordatHealth, type HealthResult } from './concordat-health.ts'
export {
  ConcordatModule,
  type ConcordatModuleAsyncOptions,
  type ConcordatModuleOptions,
  InjectParticipant,
  type Participants,
} from './concordat-module.ts'
export { GlobalTransaction, type GlobalTransactionOptions } from './global-transaction.ts'
export type { Propagation } from './propagation.ts'
export { type OptionsFactory, OUTBOX, SAGAS, type WorkerOptions } from './workers.ts'
