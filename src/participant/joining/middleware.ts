import type { IncomingMessage, ServerResponse } from 'node:http'
import type { JoinedTransaction } from '../../client/index.ts'
import { BRANCH_HEADER, FAILED_STATUS } from '../../protocol/index.ts'
import { answerNode, honoHandler } from '../http/frameworks.ts'
import { headerOf } from '../http/service-messages.ts'
import { REPORT_HEADERS, reportIn, withReport } from './add-report.ts'
import type { BranchEndpoints } from './branch-endpoints.ts'
import { type Admitted, type CallAdmission, spendInFetch, spendInNode } from './call-admission.ts'
import { continueIn } from './continue-in.ts'

/** What the middleware passes requests to. Only a service with a name has endpoints. */
export interface Doors {
  readonly admission: CallAdmission
  readonly endpoints: BranchEndpoints | undefined
}

/** A handler for `http.createServer`. */
export type JoiningNodeHandler = (request: IncomingMessage, response: ServerResponse) => unknown
/** A middleware of Express (and of Connect). */
export type ExpressMiddleware = (
  request: IncomingMessage,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void
/** A handler of `Request` and `Response`. */
export type FetchHandler = (request: Request) => Promise<Response> | Response

/** The part of Hono's context that is used. */
export interface JoiningHonoContext {
  readonly req: { readonly raw: Request }
  readonly env?: unknown
  res: Response
  readonly error: Error | undefined
}
/** A middleware of Hono. */
export type HonoMiddleware = (context: JoiningHonoContext, next: () => Promise<void>) => Promise<Response | undefined>

/** The part of a Fastify instance that is used. */
export interface JoiningFastifyInstance {
  addHook(
    name: 'onRequest',
    hook: (request: JoiningFastifyRequest, reply: JoiningFastifyReply) => Promise<unknown>,
  ): unknown
  addHook(
    name: 'onRequest' | 'preValidation',
    hook: (request: JoiningFastifyRequest, reply: JoiningFastifyReply, done: () => void) => void,
  ): unknown
  addHook(
    name: 'onSend',
    hook: (request: JoiningFastifyRequest, reply: JoiningFastifyReply, payload: unknown) => Promise<unknown>,
  ): unknown
}
/** The part of a Fastify request that is used. */
export interface JoiningFastifyRequest {
  readonly raw: IncomingMessage
}
/** The part of a Fastify reply that is used. */
export interface JoiningFastifyReply {
  readonly raw: ServerResponse
  readonly statusCode: number
  code(status: number): JoiningFastifyReply
  header(name: string, value: string): JoiningFastifyReply
  send(body: string): unknown
  hijack(): unknown
}
/** A plugin of Fastify. */
export type FastifyJoining = (instance: JoiningFastifyInstance) => Promise<void>

/** For Fastify. */
export function fastifyJoining({ admission, endpoints }: Doors): FastifyJoining {
  const plugin: FastifyJoining = async (instance) => {
    instance.addHook('onRequest', async ({ raw }, reply) => {
      if (endpoints?.serves(raw.url)) {
        reply.hijack()
        return answerEndpoint(endpoints, raw, reply.raw)
      }
      const admitted = admitNode(admission, raw)
      if (admitted.kind === 'refused') {
        for (const [name, value] of Object.entries(admitted.headers)) reply.header(name, value)
        return reply.code(admitted.status).send(admitted.body)
      }
      if (admitted.kind === 'joined') reply.raw.once('close', () => admitted.joined.hungUp())
      return undefined
    })
    const proceed = ({ raw }: JoiningFastifyRequest, _reply: JoiningFastifyReply, done: () => void): void => {
      const joined = admission.joinedBy(raw)
      if (joined === undefined) done()
      else continueIn(joined, raw, done)
    }
    instance.addHook('onRequest', proceed)
    // A parser may have lost the async context.
    instance.addHook('preValidation', proceed)
    instance.addHook('onSend', async ({ raw }, reply, payload) => {
      const joined = admission.joinedBy(raw)
      // Fastify applies the status and the headers of a `Response` after this hook. With a running stream, `reportIn` seals the call.
      if (joined?.isStreaming === false)
        joined.seal((payload instanceof Response ? payload.status : reply.statusCode) < FAILED_STATUS)
      // This hook must not wait: until the response has ended, Fastify goes on to the handler of a request that another hook has refused.
      if (joined !== undefined) reportIn(reply.raw, joined)
      return payload
    })
  }
  // Tells Fastify to apply the hooks outside of this plugin too.
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

/** For Hono. */
export function honoMiddleware({ admission, endpoints }: Doors): HonoMiddleware {
  return async (context, next) => {
    if (endpoints?.serves(context.req.raw.url)) return honoHandler(endpoints)(context)
    const { incoming } = (context.env ?? {}) as { readonly incoming?: IncomingMessage }
    const admitted = admitFetch(admission, context.req.raw, incoming)
    if (admitted.kind === 'refused') return new Response(admitted.body, admitted)
    if (admitted.kind === 'plain') {
      await next()
      return undefined
    }
    const { joined } = admitted
    let response: Response
    try {
      await joined.call(next)
      response = await withReport(context.res, joined, context.error === undefined)
    } catch (error) {
      return failure(joined, error)
    }
    context.res = response
    // The assignment copies the earlier headers over the new ones.
    for (const name of REPORT_HEADERS) {
      const value = response.headers.get(name)
      if (value !== null) context.res.headers.set(name, value)
    }
    return undefined
  }
}

/** For every other framework with `Request` and `Response`. */
export function fetchJoining({ admission, endpoints }: Doors, handler: FetchHandler): FetchHandler {
  return async (request) => {
    if (endpoints?.serves(request.url)) return honoHandler(endpoints)({ req: { raw: request } })
    const admitted = admitFetch(admission, request)
    if (admitted.kind === 'refused') return new Response(admitted.body, admitted)
    if (admitted.kind === 'plain') return handler(request)
    const { joined } = admitted
    try {
      return await withReport(await joined.call(() => handler(request)), joined)
    } catch (error) {
      return failure(joined, error)
    }
  }
}

async function failure(joined: JoinedTransaction, error: unknown): Promise<Response> {
  return new Response(null, { status: 500, headers: [...(await joined.answerThrown(error))] })
}

/** It rejects if the caller disconnects during the request, and then there is no caller to answer. */
function answerEndpoint(
  endpoints: BranchEndpoints,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<unknown> {
  return answerNode(endpoints, request, response).catch(() => response.destroy())
}

function admitNode(admission: CallAdmission, request: IncomingMessage): Admitted {
  return admission.admit(request, headerOf(request.headers, BRANCH_HEADER), (spent) => spendInNode(request, spent))
}

function admitFetch(admission: CallAdmission, request: Request, incoming?: IncomingMessage): Admitted {
  const header = request.headers.get(BRANCH_HEADER) ?? undefined
  const admitted = admission.admit(request, header, (spent) => spendInFetch(request, incoming, spent))
  if (admitted.kind === 'joined')
    request.signal.addEventListener('abort', () => admitted.joined.hungUp(), { once: true })
  return admitted
}

/** For `node:http` and Express. Refuses the call, or continues it inside its transaction. */
export function joinNode(
  { admission, endpoints }: Doors,
  request: IncomingMessage,
  response: ServerResponse,
  proceed: () => unknown,
): unknown {
  if (endpoints?.serves(request.url)) return answerEndpoint(endpoints, request, response)
  const admitted = admitNode(admission, request)
  if (admitted.kind === 'refused') {
    return response.writeHead(admitted.status, admitted.headers).end(admitted.body)
  }
  if (admitted.kind === 'plain') return proceed()
  const { joined } = admitted
  reportIn(response, joined)
  response.once('close', () => joined.hungUp())
  return continueIn(joined, request, proceed)
}
