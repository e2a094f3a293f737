import type { IncomingMessage, ServerResponse } from 'node:http'
import type { JoinedTransaction } from '../../client/index.ts'
import { BRANCH_HEADER, FAILED_STATUS } from '../../protocol/index.ts'
import { headerOf } from '../http/service-messages.ts'
import type { Admitted, CallAdmission } from './call-admission.ts'
import { continueIn } from './continue-in.ts'
import { delayResponse } from './delay-response.ts'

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
}
/** A plugin of Fastify. */
export type FastifyJoining = (instance: JoiningFastifyInstance) => Promise<void>

/** The responses that `reportIn` has changed. Fastify may run `onSend` more than once. */
const reporting = new WeakSet<ServerResponse>()

/** For Fastify. */
export function fastifyJoining(admission: CallAdmission): FastifyJoining {
  const plugin: FastifyJoining = async (instance) => {
    instance.addHook('onRequest', async ({ raw }, reply) => {
      const admitted = admission.admit(raw, headerOf(raw.headers, BRANCH_HEADER))
      if (admitted.kind === 'refused') {
        for (const [name, value] of Object.entries(admitted.headers)) reply.header(name, value)
        return reply.code(admitted.status).send(admitted.body)
      }
      if (admitted.kind === 'joined') reply.raw.once('close', () => admitted.joined.hungUp())
      return undefined
    })
    // Released programs may rely on early hooks that commit by themselves.
    instance.addHook('onRequest', ({ raw }: JoiningFastifyRequest, _reply: JoiningFastifyReply, done: () => void) => {
      const joined = admission.joinedBy(raw)
      if (joined?.isStrict) continueIn(joined, raw, done)
      else done()
    })
    instance.addHook('preValidation', ({ raw }, _reply, done) => {
      const joined = admission.joinedBy(raw)
      if (joined === undefined) done()
      else continueIn(joined, raw, done)
    })
    instance.addHook('onSend', async ({ raw }, reply, payload) => {
      const joined = admission.joinedBy(raw)
      const succeeded = reply.statusCode < FAILED_STATUS
      joined?.seal(succeeded)
      // This hook must not wait: until the response has ended, Fastify goes on to the handler of a request that another hook has refused.
      if (joined?.mayRevealEscape) reportIn(reply.raw, joined)
      else for (const [name, value] of joined?.headers(succeeded) ?? []) reply.header(name, value)
      return payload
    })
  }
  // Tells Fastify to apply the hooks outside of this plugin too.
  return Object.assign(plugin, { [Symbol.for('skip-override')]: true })
}

/** For Hono. */
export function honoMiddleware(admission: CallAdmission): HonoMiddleware {
  return async (context, next) => {
    const admitted = admitFetch(admission, context.req.raw)
    if (admitted.kind === 'refused') return new Response(admitted.body, admitted)
    if (admitted.kind === 'plain') {
      await next()
      return undefined
    }
    const { joined } = admitted
    try {
      await joined.call(next)
    } catch (error) {
      return withReport(new Response(null, { status: 500 }), await joined.answerThrown(error))
    }
    const succeeded = context.error === undefined && context.res.status < FAILED_STATUS
    context.res = withReport(context.res, await joined.answer(succeeded))
    return undefined
  }
}

/** For every other framework with `Request` and `Response`. */
export function fetchJoining(admission: CallAdmission, handler: FetchHandler): FetchHandler {
  return async (request) => {
    const admitted = admitFetch(admission, request)
    if (admitted.kind === 'refused') return new Response(admitted.body, admitted)
    if (admitted.kind === 'plain') return handler(request)
    const { joined } = admitted
    try {
      const response = await joined.call(() => handler(request))
      return withReport(response, await joined.answer(response.status < FAILED_STATUS))
    } catch (error) {
      return withReport(new Response(null, { status: 500 }), await joined.answerThrown(error))
    }
  }
}

function admitFetch(admission: CallAdmission, request: Request): Admitted {
  const admitted = admission.admit(request, request.headers.get(BRANCH_HEADER) ?? undefined)
  if (admitted.kind === 'joined')
    request.signal.addEventListener('abort', () => admitted.joined.hungUp(), { once: true })
  return admitted
}

/** For `node:http` and Express. Refuses the call, or continues it inside its transaction. */
export function joinNode(
  admission: CallAdmission,
  request: IncomingMessage,
  response: ServerResponse,
  proceed: () => unknown,
): unknown {
  const admitted = admission.admit(request, headerOf(request.headers, BRANCH_HEADER))
  if (admitted.kind === 'refused') {
    return response.writeHead(admitted.status, admitted.headers).end(admitted.body)
  }
  if (admitted.kind === 'plain') return proceed()
  const { joined } = admitted
  reportIn(response, joined)
  response.once('close', () => joined.hungUp())
  return continueIn(joined, request, proceed)
}

/** Adds the report to the headers in `writeHead`, which every way to send an answer calls first, in Node too. */
function reportIn(response: ServerResponse, joined: JoinedTransaction): void {
  if (reporting.has(response)) return
  reporting.add(response)
  const { writeHead } = response
  const withReportHeader = (status: number, ...rest: unknown[]): ServerResponse => {
    if (!response.headersSent) {
      joined.seal(status < FAILED_STATUS)
      for (const [name, value] of joined.headers(status < FAILED_STATUS)) response.setHeader(name, value)
    }
    return Reflect.apply(writeHead, response, [status, ...rest]) as ServerResponse
  }
  response.writeHead = withReportHeader as ServerResponse['writeHead']
  delayResponse(response, (status) => (joined.mayRevealEscape ? joined.answer(status < FAILED_STATUS) : undefined))
}

/** Copies the response, because the headers of a `fetch` response are immutable. */
function withReport(response: Response, report: ReadonlyMap<string, string>): Response {
  const headers = new Headers(response.headers)
  for (const [name, value] of report) headers.set(name, value)
  const { status, statusText } = response
  return new Response(response.body, { status, statusText, headers })
}
