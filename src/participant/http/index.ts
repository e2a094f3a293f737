/** `concordat/http`: for services that the coordinators call at a URL. */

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
