/** `concordat/http`: for services that the coordinators call at a URL. */

export {
  BRANCH_HEADER,
  type BranchTicket,
  ConcordatError,
  InvalidOptionsError,
  type Logger,
  MalformedIdError,
  type Txid,
} from '../../base/index.ts'
export type { ServiceCredentials } from '../../protocol/http/index.ts'
export {
  type BranchKey,
  BranchOverError,
  type OpenBranchView,
  ParticipantBusyError,
  type ServiceHandlers,
  WrongTicketError,
} from '../service/index.ts'
export * from '../sql-journal/index.ts'
export type {
  ExpressHandler,
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  HonoContext,
  NodeHandler,
} from './frameworks.ts'
export { type HttpParticipant, type HttpParticipantOptions, httpParticipant } from './http-participant.ts'
