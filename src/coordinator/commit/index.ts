export { type Logger, silentLogger } from '../../base/index.ts'
export { resendDelayMs } from '../../base/resend-delay.ts'
export { refusal } from '../../protocol/refusals.ts'
export * from '../../protocol/requests.ts'
export {
  DeadlockDetector,
  type DeadlockStatus,
  type DeadlockVictim,
  type SessionOwners,
  type WaitSource,
} from '../deadlock/index.ts'
export type { ResolverCoordinator } from '../resolver/branch-settler.ts'
export { Resolver } from '../resolver/resolver.ts'
export { RESOLVER_DEFAULTS, type ResolverOptions } from '../resolver/resolver-options.ts'
export type { ResolverResourceStatus, ResolverStatus } from '../resolver/resolver-status.ts'
export { Coordinator, type CoordinatorParts } from './coordinator.ts'
export type { CoordinatorStatus } from './coordinator-status.ts'
export type { UndeliveredDecision } from './decision-delivery.ts'
export { databaseHolder, type Holder } from './holder.ts'
export { localClient } from './local-client.ts'
export type { CoordinatorObserver } from './observer.ts'
export type { OperatorRecord } from './operator-records.ts'
export { COORDINATOR_DEFAULTS, type CoordinatorOptions } from './options.ts'
export { noParticipants, type ParticipantClient, type ParticipantMessage } from './participant-client.ts'
export type { ReplyTo } from './pending-decision.ts'
export type { Schedule } from './proposal-queue.ts'
