// @module-tag slow
import { once } from 'node:events'
import { get, type IncomingMessage, type RequestListener, request } from 'node:http'
import { connect, createServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { json, text } from 'node:stream/consumers'
import { setTimeout } from 'node:timers/promises'
import { Metadata } from '@grpc/grpc-js'
import express from 'express'
import fastify from 'fastify'
import { Hono } from 'hono'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { currentTransaction } from '../../src/client/index.ts'
import { outside } from '../../src/exports/concordat.ts'
import { joiningOf, serve } from './joining.support.ts'
import { Shop } from './shop.support.ts'

const shop = new Shop()
const { note, expectEntries, service } = shop

type Ticket = { 'concordat-tx': string }
type Handler = (ticket: Ticket) => Promise<Response>

const ticketOf = ({ headers }: IncomingMessage): Ticket => ({ 'concordat-tx': String(headers['concordat-tx']) })
const ticketIn = ({ headers }: Request): Ticket => ({ 'concordat-tx': headers.get('concordat-tx')! })

function serveFetch(handle: (request: Request) => Response | Promise<Response>): Promise<string> {
  return serve(async (request, response) => {
    const { status, headers, body } = await handle(new Request('http://a.invalid/', { headers: ticketOf(request) }))
    response.writeHead(status, Object.fromEntries(headers))
    for await (const chunk of (body ?? []) as AsyncIterable<Uint8Array>) response.write(chunk)
    response.end()
  })
}

const withWriteHead = (format: (headers: Headers) => never) => (handler: Handler) =>
  serve(
    shop.joins.node(async (request, response) => {
      const answer = await handler(ticketOf(request))
      response.writeHead(answer.status, format(answer.headers)).end(await answer.text())
    }) as RequestListener,
  )

const FRAMEWORKS: Record<string, (handler: Handler) => Promise<string>> = {
  'node with an object': withWriteHead(
    (headers) => Object.fromEntries([...headers].map(([name, value]) => [name.toUpperCase(), value])) as never,
  ),
  'node with an array': withWriteHead((headers) => [...headers].flat() as never),
  express: (handler) =>
    serve(
      express().use(shop.joins.express(), async (request, response) => {
        const answer = await handler(ticketOf(request))
        response.status(answer.status).set(Object.fromEntries(answer.headers))
        response.end(await answer.text())
      }),
    ),
  fastify: async (handler) => {
    const app = fastify()
    await app.register(shop.joins.fastify())
    await app.get('/', ({ raw }) => handler(ticketOf(raw))).ready()
    return serve(app.server)
  },
  hono: (handler) =>
    serveFetch(new Hono().use(shop.joins.hono()).get('/', ({ req }) => handler(ticketIn(req.raw))).fetch),
  fetch: (handler) => serveFetch(shop.joins.fetch((request) => handler(ticketIn(request)))),
}

async function lastListener(work: () => Promise<unknown> = () => note('last')): Promise<RequestListener> {
  return (await service()).node((_, response) => work().then(() => response.end('done'))) as RequestListener
}

/** Each sends the incoming ticket on, as a proxy that copies headers does. */
const PROXIES: Record<string, (listener: RequestListener) => Promise<Handler>> = {
  'fetch and returns the response': async (listener) => {
    const url = await serve(listener)
    return (headers) => fetch(url, { headers })
  },
  'fetch and returns the body': async (listener) => {
    const url = await serve(listener)
    return async (headers) => new Response(await (await fetch(url, { headers })).text())
  },
  'node:http and returns the body': async (listener) => {
    const url = await serve(listener)
    return (headers) =>
      new Promise((resolve) => get(url, { headers }, (response) => resolve(new Response(response as never))))
  },
  'node:http and raw headers, and returns the body': async (listener) => {
    const url = await serve(listener)
    return (ticket) => {
      const headers = ['Host', new URL(url).host, 'Concordat-Tx', ticket['concordat-tx']]
      return new Promise((resolve) => get(url, { headers }, (response) => resolve(new Response(response as never))))
    }
  },
  'node:http2 and returns the response': async (listener) => {
    const server = createServer(listener as never)
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`)
    onTestFinished(() => {
      session.destroy()
      server.close()
    })
    return async (ticket) => {
      const received = await new Promise<object>((resolve) => session.request(ticket).on('response', resolve).resume())
      return new Response('done', { headers: Object.entries(received).filter(([name]) => name !== ':status') })
    }
  },
}

const order = (url: string): Promise<unknown> =>
  shop.concordat.transaction(async (tx) => {
    await note('caller')
    await (await tx.fetch(url)).text()
  })

describe.each(Object.entries(FRAMEWORKS))('P10: a service behind %s', (_framework, start) => {
  test('reports its own work if it returns the response of its own call', async () => {
    const last = await serve(await lastListener())
    await order(await start(() => note('middle').then(() => currentTransaction()!.fetch(last))))
    await expectEntries('caller', 'last', 'middle')
  })

  test('may give all of its branch numbers to its own call', async () => {
    const last = await serve(await lastListener())
    await order(await start(() => currentTransaction()!.fetch(last, {}, { branches: 8 })))
    await expectEntries('caller', 'last')
  })

  test('reports the error status of a Response', async () => {
    const url = await start(() => note('middle').then(() => new Response('no', { status: 409 })))
    const ended = shop.concordat.transaction(async (tx) => {
      tx.joined((await fetch(url, { headers: await tx.headers() })).headers)
    })
    await expect(ended).rejects.toMatchObject({ reason: 'callFailed' })
    await expectEntries()
  })

  test.each(['fetch and returns the body', 'node:http2 and returns the response'])(
    'that forwards its ticket with %s, but does not wait, is refused by the other service',
    async (client) => {
      const work = vi.fn(() => note('last'))
      const proxy = await PROXIES[client]!(await lastListener(work))
      let sent: Promise<Response> | undefined
      const url = await start(async (ticket) => {
        await note('middle')
        sent = proxy(ticket)
        return new Response()
      })
      const entries = await order(url).then(
        () => ['caller', 'middle'],
        () => [],
      )
      await sent
      expect(work).not.toHaveBeenCalled()
      await expectEntries(...entries)
    },
  )

  test.each(['fetch', 'node:http'])(
    'that forwards its ticket with %s fails, even if it swallows a lost response',
    async (client) => {
      const last = await serve(({ socket }) => socket.destroy())
      const send = (headers: Ticket) =>
        client === 'fetch' ? fetch(last, { headers }) : once(get(last, { headers }), 'response')
      const url = await start(async (ticket) => {
        await send(ticket).catch(() => {})
        return new Response()
      })
      await expect(order(url)).rejects.toMatchObject({ reason: 'callFailed' })
      await expectEntries()
    },
  )
})

/** A service whose earlier middleware has copied the ticket. It forwards the copy in `outside()`, where its request is not noticed. */
function serveCopying(proxy: Handler): Promise<string> {
  return serve((request, response) => {
    const ticket = ticketOf(request)
    shop.joins.node(async () => {
      await note('middle')
      const answer = await outside(() => proxy(ticket))
      response.writeHead(answer.status, Object.fromEntries(answer.headers)).end(await answer.text())
    })(request, response)
  })
}

test.each(Object.keys(PROXIES))(
  'P10: a call that forwards a copy of its ticket with %s fails for good',
  async (way) => {
    const url = await serveCopying(await PROXIES[way]!(await lastListener()))
    await expect(order(url)).rejects.toMatchObject({ reason: 'callFailed', retryable: false })
    await expectEntries()
  },
)

test('the raw headers of a request hold no ticket that can be used', async () => {
  const last = await serve(await lastListener())
  let answer: unknown
  const url = await serve(
    shop.joins.node(async ({ rawHeaders }, response) => {
      const [received] = await outside(() => once(get(last, { headers: rawHeaders }), 'response'))
      answer = await json(received)
      response.end()
    }) as RequestListener,
  )
  await order(url)
  expect(answer).toMatchObject({ code: 'JOIN_BAD_HEADER', message: expect.stringContaining('tx.fetch()') })
  await expectEntries('caller')
})

test('P10: joins.run fails if its handler forwards the ticket over HTTP', async () => {
  let refusal: unknown
  const last = await serve(await lastListener())
  const ended = shop.concordat.transaction((tx) =>
    tx.call(async ({ ticket, report }) => {
      const result = await shop.joins.run(ticket, () => fetch(last, { headers: { 'concordat-tx': ticket } }))
      report(result.report)
      refusal = result.error
    }),
  )
  await expect(ended).rejects.toMatchObject({ retryable: false, message: expect.stringContaining('has forwarded') })
  expect(refusal).toMatchObject({ code: 'UNSAFE_CALL' })
  await expectEntries()
})

test('an earlier copy of the ticket that is sent after the response adds nothing to the transaction', async () => {
  const last = await serve(await lastListener())
  const isAnswered = Promise.withResolvers<void>()
  let sent: Promise<unknown> | undefined
  const url = await serve((request, response) => {
    const headers = ticketOf(request)
    shop.joins.node(async () => {
      await note('middle')
      sent = isAnswered.promise.then(() => fetch(last, { headers }))
      response.end()
    })(request, response)
  })
  await shop.concordat.transaction(async (tx) => {
    await tx.fetch(url)
    isAnswered.resolve()
    await sent
  })
  await expectEntries('middle')
})

test('Hono also marks the request of Node.js', async () => {
  const app = new Hono<{ Bindings: { incoming: IncomingMessage } }>().use(shop.joins.hono())
  app.get('/', (context) => context.json(ticketOf(context.env.incoming)))
  const url = await serve((incoming, response) => {
    const request = new Request('http://a.invalid/', { headers: ticketOf(incoming) })
    void Promise.resolve(app.fetch(request, { incoming })).then(async (answer) =>
      response.writeHead(200, Object.fromEntries(answer.headers)).end(await answer.text()),
    )
  })
  const copy = await shop.concordat.transaction(async (tx) => (await tx.fetch(url)).json())
  expect(await shop.joins.run((copy as Ticket)['concordat-tx'], () => {})).toMatchObject({ ok: false })
})

test('P10: a ticket in the metadata of gRPC cannot be forwarded', async () => {
  const last = await service()
  const ended = shop.concordat.transaction((tx) =>
    tx.call(async ({ ticket, report }) => {
      const metadata = new Metadata()
      metadata.set('concordat-tx', ticket)
      const forward = () => last.run(metadata.clone().get('concordat-tx'), () => note('last'))
      const result = await shop.joins.run(metadata.get('concordat-tx'), forward)
      report(result.report)
      return result.value
    }),
  )
  expect(await ended).toMatchObject({ ok: false, error: { code: 'JOIN_BAD_HEADER' } })
})

test.for([[], ['middle']])('P7: the work of a call that no report names is rolled back (%#)', async (entries) => {
  const last = await service()
  await shop.concordat.transaction((tx) =>
    tx.call(async ({ ticket, report }) => {
      const result = await shop.joins.run(ticket, async () => {
        for (const what of entries) await note(what)
        expect(await last.run(ticket, () => note('last'))).toMatchObject({ ok: true })
      })
      report(result.report)
    }),
  )
  await expectEntries(...entries)
})

describe('tx.call() with one ticket for two services', () => {
  async function callBoth(first: () => Promise<unknown>): Promise<void> {
    const other = await joiningOf(shop.fleet, { resources: [shop.stock] })
    await shop.concordat.transaction((tx) =>
      tx.call(async ({ ticket, report }) => {
        report((await shop.joins.run(ticket, first)).report)
        report((await other.run(ticket, () => note('second'))).report)
      }),
    )
  }

  test('P10: fails if both have succeeded, because only one could commit', async () => {
    await expect(callBoth(() => note('first'))).rejects.toMatchObject({
      code: 'TXN_ABORTED',
      retryable: false,
      message: expect.stringContaining('one tx.call() for each'),
    })
    await expectEntries()
  })

  test('commits the second if the first has failed', async () => {
    await callBoth(() => note('first').then(() => Promise.reject(new Error('unavailable'))))
    await expectEntries('second')
  })
})

test('the middleware accepts a request that has only headers', () => {
  const next = vi.fn()
  shop.joins.express()({ headers: {} } as never, {} as never, next)
  expect(next).toHaveBeenCalledOnce()
})

test('a caller in the same process may still be sending its request when the service joins', async () => {
  const hasJoined = Promise.withResolvers<void>()
  const url = await serve(
    shop.joins.node(async (request, response) => {
      hasJoined.resolve()
      await note(await text(request))
      response.end()
    }) as RequestListener,
  )
  await shop.concordat.transaction(async (tx) => {
    const sending = request(url, { method: 'POST', headers: await tx.headers() })
    sending.write('up')
    await hasJoined.promise
    const [response] = await once(sending.end('load'), 'response')
    tx.joined(response.resume().headers, response.statusCode)
  })
  await expectEntries('upload')
})

test('Hono rolls a call back at once if its response cannot be read', async () => {
  // The Response of @hono/node-server checks its arguments only when it is read, as after c.body('', 204).
  const get = (): never => {
    throw new TypeError('Invalid response status code 204')
  }
  const app = new Hono().use(shop.joins.hono()).onError((_, context) => context.text('failed', 500))
  app.get('/', () => note('middle').then(() => Object.defineProperty(new Response(), 'statusText', { get })))
  await expect(order(await serveFetch(app.fetch))).rejects.toMatchObject({ reason: 'callFailed' })
  await expectEntries()
})

describe.each(['hono', 'fetch'])('P10: behind %s', (name) => {
  test('a write in a streamed body is refused', async () => {
    async function* body() {
      yield Buffer.from(' ')
      await setTimeout(1)
      yield Buffer.from(await note('late').then(String, ({ code }) => code))
    }
    const url = await FRAMEWORKS[name]!(async () => new Response(body() as never))
    expect(await shop.concordat.transaction(async (tx) => (await tx.fetch(url)).text())).toBe(' TXN_ENDED')
    await expectEntries()
  })

  test('a write that starts after a few promises, and is not awaited, fails the call', async () => {
    async function save(): Promise<void> {
      for (let i = 0; i < 30; i++) await null
      await note('late')
    }
    const url = await FRAMEWORKS[name]!(async () => {
      await note('middle')
      save().catch(() => {})
      return new Response()
    })
    await expect(order(url)).rejects.toMatchObject({ reason: 'callFailed' })
    await expectEntries()
  })
})
