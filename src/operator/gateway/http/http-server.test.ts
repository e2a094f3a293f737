import { once } from 'node:events'
import { get, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { silentLogger, systemClock } from '../../../base/index.ts'
import { Authorizer } from '../../../coordinator/access/index.ts'
import { HttpAccessControl } from './access-control.ts'
import { HttpServer } from './http-server.ts'
import { json } from './response.ts'
import type { GatewayRoute } from './route.ts'
import { SignInStore } from './sign-in-store.ts'

async function serve(handle: GatewayRoute['handle']): Promise<{ server: HttpServer; ask: () => Promise<string> }> {
  const server = new HttpServer({
    accessControl: new HttpAccessControl(new Authorizer({}), new SignInStore(systemClock, 'cookie'), []),
    routes: [{ method: 'GET', path: '/', action: undefined, handle }],
    renderRefusal: () => '',
    tls: undefined,
    logger: silentLogger,
    answered: undefined,
  })
  const port = await server.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => server.close())
  return { server, ask: async () => text((await once(get({ host: '127.0.0.1', port }), 'response'))[0]) }
}

test('a request that only waits is answered when the server closes', async () => {
  const waiting = Promise.withResolvers<void>()
  const { server, ask } = await serve(async ({ signal }) => {
    waiting.resolve()
    await once(signal, 'abort')
    return json(200, { closed: true })
  })
  const answer = ask()
  await waiting.promise
  await server.close()
  expect(JSON.parse(await answer)).toEqual({ closed: true })
})

test('a caller that hangs up in the middle of its body is no failure of the gateway', async () => {
  const errors: string[] = []
  const answered = Promise.withResolvers<number>()
  const server = new HttpServer({
    accessControl: new HttpAccessControl(new Authorizer({}), new SignInStore(systemClock, 'cookie'), []),
    routes: [{ method: 'POST', path: '/', action: undefined, handle: () => json(200, {}) }],
    renderRefusal: () => '',
    tls: undefined,
    logger: { ...silentLogger, error: (_, message) => void errors.push(message) },
    answered: (_, status) => answered.resolve(status),
  })
  const port = await server.listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => server.close())
  const headers = { 'content-length': 99, expect: '100-continue' }
  const sent = request({ host: '127.0.0.1', port, method: 'POST', headers }).on('error', () => {})
  await once(sent, 'continue')
  sent.destroy()
  expect(await answered.promise).toBe(400)
  expect(errors).toEqual([])
})
