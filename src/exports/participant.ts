/** `concordat/participant`: services and key-value stores that connect to the coordinators. */

export { ConcordatError, InvalidOptionsError, type Logger, MalformedIdError, type Txid } from '../base/index.ts'
export {
  type BranchKey,
  BranchOverError,
  JournalUnusableError,
  type KeyValueLimits,
  type KeyValueParticipant,
  type KeyValueParticipantOptions,
  KvNameChangedError,
  keyValueParticipant,
  mysqlJournal,
  type OpenBranchView,
  type Participant,
  ParticipantBusyError,
  type ParticipantOptions,
  participant,
  postgresJournal,
  type ServiceHandlers,
  type ServiceJournal,
  type SqlJournalOptions,
  WrongTicketError,
} from '../participant/index.ts'
export type { BranchTicket } from '../protocol/index.ts'
