/** `concordat/participant`: services and key-value stores that connect to the coordinators. */

// Names marked as deprecated are parts of Concordat itself. Earlier releases exported them by accident, so programs may import them.

export { ConcordatError, InvalidOptionsError, type Logger, MalformedIdError, type Txid } from '../base/index.ts'
export {
  type BranchKey,
  BranchOverError,
  /** @deprecated for Concordat's own tests */
  type InstanceSeams,
  JournalUnusableError,
  type KeyValueLimits,
  KeyValueParticipant,
  type KeyValueParticipantOptions,
  /** @deprecated for Concordat's own tests */
  type KeyValueSeams,
  /** @deprecated a part of `concordat participant kv` */
  type KvConfig,
  KvNameChangedError,
  keyValueParticipant,
  /** @deprecated a part of `concordat participant kv` */
  kvConfigSchema,
  mysqlJournal,
  type OpenBranchView,
  /** @deprecated a part of `concordat participant kv` */
  optionsOf,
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
