import type { IncomingMessage, ServerResponse } from 'node:http'
import { readAtMost } from '../../base/index.ts'
import { BODY_BYTES_MAX } from '../../protocol/http/index.ts'
import {
  ANSWER_HEADERS,
  errorResponse,
  headerOf,
  type ServiceRequest,
  type ServiceResponse,
  signedTargetOf,
} from './service-messages.ts'

/** Serves the contract's endpoints, independent of the framework. */
export interface Endpoints {
  /** Never rejects. */
  answer(request: ServiceRequest): Promise<ServiceResponse>
}

/** A handler for `http.createServer` and for frameworks that pass on Node's request and response. */
export type NodeHandler = (request: IncomingMessage, response: ServerResponse) => void

/** A middleware of Express (and of Connect). */
export type ExpressHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  next: (error?: unknown) => void,
) => void

/** The part of Hono's context that is used. */
export interface HonoContext {
  readonly req: { readonly raw: Request }
  /** `@hono/node-server` passes Node's request as `incoming`. */
  readonly env?: unknown
}

/** The part of a Fastify instance that is used. */
export interface FastifyInstance {
  removeAllContentTypeParsers(): unknown
  addContentTypeParser(
    type: string,
    options: { readonly parseAs: 'buffer'; readonly bodyLimit: number },
    parse: (request: unknown, body: Buffer, done: (error: Error | null, body?: unknown) => void) => void,
  ): unknown
  route(route: {
    method: ('GET' | 'POST')[]
    url: string
    handler: (request: FastifyRequest, reply: FastifyReply) => Promise<unknown>
  }): unknown
}

/** The part of a Fastify request that is used. */
export interface FastifyRequest {
  readonly method: string
  readonly url: string
  readonly headers: IncomingMessage['headers']
  readonly body: unknown
  readonly socket?: { readonly remoteAddress?: string | undefined }
}

/** The part of a Fastify reply that is used. */
export interface FastifyReply {
  code(status: number): { headers(values: Record<string, string>): { send(body: string): unknown } }
}

const TOO_LONG = `the body is longer than ${BODY_BYTES_MAX} bytes`
const BODY_GONE =
  'another middleware has already read the body; register this one before it (Express: before express.json())'

/** For `node:http`. */
export function nodeHandler(handler: Endpoints): NodeHandler {
  return (request, response) => {
    // It rejects if the caller disconnects during the request, and then there is no caller to answer.
    answerNode(handler, request, response).catch(() => response.destroy())
  }
}

/** For Express. Passes other paths on to the next handler. */
export function expressHandler(handler: Endpoints): ExpressHandler {
  return (request, response, next) => {
    if (signedTargetOf(request.url ?? '') === undefined) next()
    else answerNode(handler, request, response).catch(next)
  }
}

/** For Fastify: a plugin with its own parser, because the signature covers the raw bytes of the body. */
export function fastifyPlugin(handler: Endpoints): (instance: FastifyInstance) => Promise<void> {
  return async (instance) => {
    instance.removeAllContentTypeParsers()
    const options = { parseAs: 'buffer', bodyLimit: BODY_BYTES_MAX } as const
    instance.addContentTypeParser('*', options, (_request, body, done) => done(null, body))
    const answerRoute = async (request: FastifyRequest, reply: FastifyReply): Promise<unknown> => {
      const { method, url, headers } = request
      const body = Buffer.isBuffer(request.body) ? request.body : Buffer.alloc(0)
      const peer = request.socket?.remoteAddress
      const answer = await handler.answer({ method, url, body, peer, header: (name) => headerOf(headers, name) })
      return reply
        .code(answer.status)
        .headers({ ...ANSWER_HEADERS })
        .send(JSON.stringify(answer.body))
    }
    instance.route({ method: ['GET', 'POST'], url: '/v1/*', handler: answerRoute })
  }
}

/** For Hono. */
export function honoHandler(handler: Endpoints): (context: HonoContext) => Promise<Response> {
  return async ({ req, env }) => {
    const peer = (env as { readonly incoming?: IncomingMessage } | undefined)?.incoming?.socket?.remoteAddress
    const answer = await answerFetch(handler, req.raw, peer)
    return new Response(JSON.stringify(answer.body), { status: answer.status, headers: ANSWER_HEADERS })
  }
}

async function answerFetch(
  handler: Endpoints,
  { method, url, headers, body: given }: Request,
  peer: string | undefined,
): Promise<ServiceResponse> {
  const body = await readAll(given ?? [], headers.get('content-length'))
  if (body === undefined) return errorResponse(400, 'SERVICE_BAD_REQUEST', TOO_LONG)
  return handler.answer({ method, url, body, peer, header: (name) => headers.get(name) ?? undefined })
}

export async function answerNode(
  handler: Endpoints,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { status, body } = await answerIncoming(handler, request)
  // The body was not read to its end, so the connection can't be reused.
  const close = request.complete ? {} : { connection: 'close' }
  response.writeHead(status, { ...ANSWER_HEADERS, ...close }).end(JSON.stringify(body))
}

async function answerIncoming(handler: Endpoints, request: IncomingMessage): Promise<ServiceResponse> {
  const { method = '', url = '', headers } = request
  const { body: parsed, rawBody = request.readableEnded ? bytesOf(parsed) : undefined } = request as {
    body?: unknown
    rawBody?: unknown
  }
  if (request.readableEnded && method === 'POST' && !Buffer.isBuffer(rawBody)) {
    return errorResponse(400, 'SERVICE_BAD_REQUEST', BODY_GONE)
  }
  const body = Buffer.isBuffer(rawBody) ? rawBody : await readAll(request, headers['content-length'])
  if (body === undefined) return errorResponse(400, 'SERVICE_BAD_REQUEST', TOO_LONG)
  const peer = request.socket?.remoteAddress
  return handler.answer({ method, url, body, peer, header: (name) => headerOf(headers, name) })
}

/** An earlier middleware has parsed the body. Concordat's callers send what `JSON.stringify` makes, so their signatures still match. */
function bytesOf(parsed: unknown): Buffer | undefined {
  if (parsed === undefined || Buffer.isBuffer(parsed)) return parsed
  return Buffer.from(typeof parsed === 'string' ? parsed : JSON.stringify(parsed))
}

/**
 * Reads a body; undefined if it is too long. Checks the declared length first, and stops reading if the body turns out
 * longer.
 */
async function readAll(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  declaredLength: string | null | undefined,
): Promise<Buffer | undefined> {
  return Number(declaredLength ?? 0) > BODY_BYTES_MAX ? undefined : readAtMost(chunks, BODY_BYTES_MAX)
}
