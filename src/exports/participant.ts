/** `concordat/participant`: services and key-value stores that connect to the coordinators. */

// Names marked as deprecated are parts of Concordat itself. Earlier releases exported them by accident, so programs may import them.

export {
  BRANCH_HEADER,
  type BranchKey,
  BranchOverError,
  type BranchTicket,
  ConcordatError,
  /** @deprecated for Concordat's own tests */
  type InstanceSeams,
  InvalidOptionsError,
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
  type Logger,
  MalformedIdError,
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
  type Txid,
  WrongTicketError,
} from '../participant/index.ts'
