/** A service with `prepare`, `commit` and `abort` handlers, and the journal of its votes. */
export { BranchOverError, ParticipantBusyError, WrongTicketError } from './errors.ts'
export type { ServiceHandlers } from './handlers.ts'
export type { InstanceSeams } from './instance-options.ts'
export { type Participant, type ParticipantOptions, participant } from './participant.ts'
export type { OpenBranchView } from './service-instance.ts'
