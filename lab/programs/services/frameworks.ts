// How a handler is written for each framework. See `VARIANTS`.
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import type { Joining } from '../../../src/exports/joining.ts'
import type { Framework } from '../matrix.ts'
import type { Variant } from './program.ts'

export type HeaderValues = Record<string, string>

export interface Answer {
  readonly status: number
  readonly headers: HeaderValues
}

/** What a service does for one request, whatever its framework. */
export interface Handler {
  readonly variant: Variant | undefined
  /** Runs the body of the call. @param ticket the request's header, as the handler sees it */
  run(ticket: unknown): Promise<Answer>
  /** Takes the ticket as it was before the middleware. */
  keepCopy(ticket: unknown): void
  /** Makes one more write. Never rejects. */
  write(): Promise<void>
  /** Lets the client send the end of the request, whose events then have the context of the socket. */
  finishUpload(): void
}

export const TICKET = 'concordat-tx'
/** `joins.run` does not read headers. These stand for the metadata of another transport. */
export const METADATA = { ticket: 'x-ticket', report: 'x-report' } as const

/** What @hono/node-server passes as `c.env`. */
interface NodeBindings {
  readonly incoming: IncomingMessage
}

type HandlerAt = (url: string | undefined) => Handler

export const LISTENERS: Readonly<Record<Framework, (joins: Joining, at: HandlerAt) => Promise<RequestListener>>> = {
  node: async (joins, at) =>
    joins.node((request, response) =>
      respond(at(request.url), request, response).catch(() => response.writeHead(500).end()),
    ),

  async express(joins, at) {
    const app = (await import('express')).default().set('env', 'test').use(joins.express())
    return app.use((request, response, next) => void respond(at(request.url), request, response).catch(next))
  },

  async fastify(joins, at) {
    const app = (await import('fastify')).default()
    // Without a hook that waits, Fastify would notice that the first response was sent.
    app.addHook('onSend', async ({ url }, _reply, payload) =>
      at(url).variant === 'sent-twice' ? setImmediate(payload) : payload,
    )
    await app.register(joins.fastify())
    app.addContentTypeParser('*', (_request, _body, done) => done(null))
    app.addHook('onRequest', async ({ url, headers }) => {
      if (at(url).variant === 'early-hook') await at(url).run(headers[TICKET])
    })
    app.post('/*', async ({ url, raw }, reply) => {
      const handler = at(url)
      if (handler.variant === 'early-hook') return 'done'
      const answer = await runFor(handler, raw)
      if (handler.variant === 'returned-conflict') return new Response('done', answer)
      reply.code(answer.status).headers(answer.headers)
      if (handler.variant === 'sent-twice') return void reply.send(Readable.from(chunks()))
      return handler.variant === 'streamed' ? Readable.from(chunks(handler)) : 'done'
    })
    await app.ready()
    return app.routing
  },

  async hono(joins, at) {
    const { Hono } = await import('hono')
    const app = new Hono<{ Bindings: NodeBindings }>()
      .use(joins.hono())
      .onError((_, context) => context.text('failed', 500))
    return overNode(app.post('*', ({ req, env }) => responseTo(at(req.url), req.raw, env.incoming)).fetch)
  },

  fetch: async (joins, at) => overNode(joins.fetch((request) => responseTo(at(request.url), request))),

  run: async (joins, at) => async (request, response) => {
    const handler = at(request.url)
    let status = 500
    // An array, as in gRPC's metadata.
    const ticket = [request.headers[METADATA.ticket]]
    const { ok, value, report } = await joins.run(ticket, async () => {
      const answer = await handler.run(ticket[0])
      if (answer.status === 200) return handler.variant === 'lazy' ? { next: handler.write } : undefined
      status = answer.status
      throw new Error(`status ${status}`)
    })
    await value?.next()
    response.writeHead(ok ? 200 : status, report === undefined ? {} : { [METADATA.report]: report }).end()
  },
}

function runFor(handler: Handler, request: IncomingMessage): Promise<Answer> {
  const run = (): Promise<Answer> => handler.run(request.headers[TICKET])
  if (handler.variant === 'late-listener') request.once('close', handler.write).resume()
  if (handler.variant !== 'listener') return run()
  handler.finishUpload()
  return new Promise((resolve) => request.on('end', () => resolve(run())).resume())
}

async function respond(handler: Handler, request: IncomingMessage, response: ServerResponse): Promise<void> {
  const { status, headers } = await runFor(handler, request)
  response.writeHead(status, headers)
  if (handler.variant === 'streamed') Readable.from(chunks(handler)).pipe(response)
  else response.end('done')
}

async function responseTo(handler: Handler, request: Request, incoming?: IncomingMessage): Promise<Response> {
  const answer = await handler.run(
    handler.variant === 'incoming' ? incoming?.headers[TICKET] : request.headers.get(TICKET),
  )
  if (handler.variant === 'unreadable') return Object.defineProperty(new Response(), 'statusText', { get: refuse })
  const pull = (controller: ReadableStreamDefaultController): Promise<void> =>
    handler.write().then(() => controller.close())
  return new Response(handler.variant === 'streamed' ? new ReadableStream({ pull }, { highWaterMark: 0 }) : '', answer)
}

function refuse(): never {
  throw new Error('the response is not valid')
}

async function* chunks(handler?: Handler): AsyncGenerator<string> {
  yield 'do'
  await handler?.write()
  yield 'ne'
}

function overNode(handle: (request: Request, env: NodeBindings) => Response | Promise<Response>): RequestListener {
  return async (incoming, response) => {
    const { url, headers } = incoming
    const hangUp = new AbortController()
    const init = { method: 'POST', headers: headers as HeaderValues, signal: hangUp.signal }
    const request = new Request(`http://${headers.host}${url}`, init)
    // The signal of a request follows its source only while the request is reachable.
    response.on('close', () => response.writableFinished || request.signal.aborted || hangUp.abort())
    const answer = await (async () => handle(request, { incoming }))().catch(() => new Response(null, { status: 500 }))
    const body = await answer.text()
    response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(body)
  }
}
