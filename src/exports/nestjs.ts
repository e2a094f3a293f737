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
  type Participants,
} from '../integrations/nestjs/index.ts'
