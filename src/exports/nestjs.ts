/** `concordat/nestjs`: transactions in NestJS applications. */
export {
  ConcordatHealth,
  ConcordatModule,
  type ConcordatModuleAsyncOptions,
  type ConcordatModuleOptions,
  GlobalTransaction,
  type GlobalTransactionOptions,
  type HealthResult,
  InjectParticipant,
  type OptionsFactory,
  OUTBOX,
  type Participants,
  type Propagation,
  SAGAS,
  type WorkerOptions,
} from '../integrations/nestjs/index.ts'
