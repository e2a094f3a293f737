// @module-tag slow
import { type IncomingMessage, type RequestListener, request as send } from 'node:http'
import { finished, pipeline, Writable } from 'node:stream'
import { setTimeout } from 'node:timers/promises'
import express from 'express'
import fastify from 'fastify'
import { describe, expect, test } from 'vitest'
import type { Transaction } from '../../src/client/index.ts'
import { serve } from './joining.support.ts'
import { Shop } from './shop.support.ts'

const shop = new Shop()
const { note, expectEntries } = shop

type Handler = (request: IncomingMessage) => Promise<unknown>

const FRAMEWORKS: Record<string, (handler: Handler) => Promise<string>> = {
  node: (handler) =>
    serve(shop.joins.node((request, response) => handler(request).then(() => response.end())) as RequestListener),
  express: (handler) =>
    serve(express().use(shop.joins.express(), (request, response) => void handler(request).then(() => response.end()))),
  fastify: async (handler) => {
    const app = fastify()
    await app.register(shop.joins.fastify())
    app.addContentTypeParser('*', (_request, _body, done) => done(null))
    await app.post('/', ({ raw }) => handler(raw).then(() => 'done')).ready()
    return serve(app.server)
  },
}

/** Body parsers such as multer continue the route from such callbacks. */
const READERS: Record<string, (request: IncomingMessage, callback: () => void) => unknown> = {
  data: (request, callback) => request.on('data', (chunk) => String(chunk).endsWith('last') && callback()),
  end: (request, callback) => request.on('end', callback).resume(),
  finished: (request, callback) => finished(request.resume(), callback),
  pipeline: (request, callback) =>
    pipeline(request, new Writable({ write: (_chunk, _encoding, done) => done() }), callback),
}

/** The end of the body arrives only once `isReading` has resolved. */
function upload(tx: Transaction, url: string, isReading: Promise<unknown>): Promise<Response> {
  async function* body() {
    yield Buffer.from('first')
    await isReading
    await setTimeout(1)
    yield Buffer.from('last')
  }
  const headers = { 'content-type': 'application/octet-stream' }
  return tx.fetch(url, { method: 'POST', headers, body: body(), duplex: 'half' } as never)
}

describe.each(Object.entries(FRAMEWORKS))('behind %s', (_, start) => {
  describe.each(Object.entries(READERS))('P10: a write in the request’s callback for %s', (_, read) => {
    test.each(['commits', 'rolls back'])('%s with the caller', async (outcome) => {
      const reading = Promise.withResolvers<void>()
      const url = await start((request) => {
        reading.resolve()
        return new Promise((resolve) => read(request, () => resolve(note('service'))))
      })
      const ended = shop.concordat.transaction(async (tx) => {
        await note('caller')
        await upload(tx, url, reading.promise)
        if (outcome !== 'commits') throw new Error(outcome)
        return outcome
      })
      expect(await ended.catch(({ message }) => message)).toBe(outcome)
      await expectEntries(...(outcome === 'commits' ? ['caller', 'service'] : []))
    })
  })

  test.each(Object.keys(READERS))('P10: a write in a callback for %s after the response is refused', async (name) => {
    const written = Promise.withResolvers<unknown>()
    const url = await start(async (request) => {
      READERS[name]!(request, () => written.resolve(note('late').catch((error) => error)))
    })
    await shop.concordat.transaction(async (tx) => {
      const headers = { ...(await tx.headers()), 'content-type': 'application/octet-stream' }
      const request = send(url, { method: 'POST', headers })
      const response = await new Promise<IncomingMessage>((resolve) => request.on('response', resolve).write('first'))
      tx.joined(response.headers)
      request.end('last')
      expect(await written.promise).toMatchObject({ code: 'TXN_ENDED' })
      response.resume()
    })
    await expectEntries()
  })
})

test.each(['end', 'close'])('a listener for %s that precedes the middleware commits by itself', async (event) => {
  const logged = Promise.withResolvers<unknown>()
  const app = express().use((request, _, next) => {
    request.once(event, () => logged.resolve(note('log')))
    next()
  })
  app.use(shop.joins.express(), express.text(), (_, response) => void note('handler').then(() => response.end()))
  const url = await serve(app)
  const ended = shop.concordat.transaction(async (tx) => {
    await tx.fetch(url, { method: 'POST', body: 'lamp' })
    await logged.promise
    throw new Error('no money')
  })
  await expect(ended).rejects.toThrow('no money')
  await expectEntries('log')
})

test('an early hook of Fastify joins', async () => {
  const app = fastify()
  await app.register(shop.joins.fastify())
  app.addHook('onRequest', async () => void (await note('hook')))
  await app.get('/', () => note('handler').then(() => 'done')).ready()
  const url = await serve(app.server)
  const ended = shop.concordat.transaction((tx) => tx.fetch(url).then(() => Promise.reject(new Error('no money'))))
  await expect(ended).rejects.toThrow('no money')
  await expectEntries()
})

type Client = (tx: Transaction, url: string, optional: boolean) => Promise<boolean>

/** Each returns whether the call seemed to succeed. */
const CLIENTS: Record<string, Client> = {
  'tx.fetch': async (tx, url, optional) => (await tx.fetch(url, {}, { optional })).ok,
  'tx.joined': async (tx, url, optional) => {
    const { headers, status, ok } = await fetch(url, { headers: await tx.headers({ optional }) })
    try {
      tx.joined(headers, status)
      return ok
    } catch {
      return false
    }
  },
}

describe.each(Object.entries(CLIENTS))('if the status and the report disagree, with %s', (_, call) => {
  /** Stands for a proxy or an outer middleware that changes the status, and keeps the headers. */
  function failingAfterwards(): Promise<string> {
    const handle = shop.joins.fetch(() => note('service').then(() => new Response()))
    return serve(async (request, response) => {
      const { headers } = await handle(new Request('http://service.invalid/', { headers: request.headers as never }))
      response.writeHead(500, Object.fromEntries(headers)).end()
    })
  }

  const order = (url: string, optional: boolean): Promise<boolean> =>
    shop.concordat.transaction((tx) => note('caller').then(() => call(tx, url, optional)))

  test('an error status aborts the transaction', async () => {
    await expect(order(await failingAfterwards(), false)).rejects.toMatchObject({ reason: 'callFailed' })
    await expectEntries()
  })

  test('an error status rolls an optional call back', async () => {
    expect(await order(await failingAfterwards(), true)).toBe(false)
    await expectEntries('caller')
  })

  test('an optional call that was rolled back does not seem to succeed', async () => {
    const url = await FRAMEWORKS.node!(() => note('service').then(() => note('service').catch(() => {})))
    expect(await order(url, true)).toBe(false)
    await expectEntries('caller')
  })
})

test('a successful response after a failed call does not prevent a retry', async () => {
  const statuses = [503]
  const listener = shop.joins.node((_, response) => response.writeHead(statuses.pop() ?? 200).end())
  const url = await serve(listener as RequestListener)
  await shop.concordat.transaction({ attempts: 2 }, async (tx) => {
    await note('caller')
    const call = async () => fetch(url, { headers: await tx.headers() })
    for (const { headers, status } of [await call(), await call()]) tx.joined(headers, status)
  })
  await expectEntries('caller')
})

describe('an optional call that succeeds without a report', () => {
  const call = async (tx: Transaction) =>
    (await tx.fetch(await serve((_, response) => response.end()), {}, { optional: true })).status

  test('throws, and the transaction can still commit', async () => {
    const error = await shop.concordat.transaction((tx) =>
      note('caller').then(() => call(tx).catch((thrown) => thrown)),
    )
    expect(error).toMatchObject({ reason: 'callFailed' })
    await expectEntries('caller')
  })
})
