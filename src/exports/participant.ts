/** `concordat/participant`: services and key-value stores that connect to the coordinators. */

export { ConcordatError, InvalidOptionsError, type Logger, MalformedIdError, type Txid } from '../base/index.ts'
export {
  type BranchKey,
  BranchOverError,
  JournalUnusableError,
  type KeyValueLimits,
  KeyValueParticipant,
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
export { BRANCH_HEADER, type BranchTicket } from '../protocol/index.ts'

// Deprecated: internals that earlier releases exported by accident. They stay because programs may import them.

export {
  /** @deprecated for Concordat's own tests */
  type InstanceSeams,
  /** @deprecated for Concordat's own tests */
  type KeyValueSeams,
  /** @deprecated internal to `concordat participant kv` */
  type KvConfig,
  /** @deprecated internal to `concordat participant kv` */
  kvConfigSchema,
  /** @deprecated internal to `concordat participant kv` */
  optionsOf,
} from '../participant/index.ts'
