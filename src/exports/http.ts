/** `concordat/http`: services that the coordinators call at a URL. */

export { ConcordatError, InvalidOptionsError, type Logger, MalformedIdError, type Txid } from '../base/index.ts'
export {
  type ExpressHandler,
  type FastifyInstance,
  type FastifyReply,
  type FastifyRequest,
  type HonoContext,
  type HttpParticipant,
  type HttpParticipantOptions,
  httpParticipant,
  JournalUnusableError,
  mysqlJournal,
  type NodeHandler,
  postgresJournal,
  type ServiceJournal,
  type SqlJournalOptions,
} from '../participant/http/index.ts'
export type { BranchKey } from '../participant/index.ts'
export {
  BranchOverError,
  type OpenBranchView,
  ParticipantBusyError,
  type ServiceHandlers,
  WrongTicketError,
} from '../participant/service/index.ts'
export type { ServiceCredentials } from '../protocol/http/index.ts'
export type { BranchTicket } from '../protocol/index.ts'
