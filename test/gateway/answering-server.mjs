// Prints by how many bytes the heap grows for each request that the gateway's server answers. Needs --expose-gc.
import { once } from 'node:events'
import { get } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as pause } from 'node:timers/promises'
import { silentLogger, systemClock } from '../../src/base/index.ts'
import { Authorizer } from '../../src/coordinator/access/index.ts'
import { HttpAccessControl } from '../../src/operator/gateway/http/access-control.ts'
import { HttpServer } from '../../src/operator/gateway/http/http-server.ts'
import { json } from '../../src/operator/gateway/http/response.ts'
import { SignInStore } from '../../src/operator/gateway/http/sign-in-store.ts'

const REQUESTS = 3_000

const server = new HttpServer({
  accessControl: new HttpAccessControl(new Authorizer({}), new SignInStore(systemClock, 'cookie'), []),
  routes: [{ method: 'GET', path: '/', handle: () => json(200, {}) }],
  logger: silentLogger,
})
const port = await server.listen({ host: '127.0.0.1', port: 0 })

/** Weak references let go of their targets only in a later turn. */
async function heapBytes() {
  for (let round = 0; round < 3; round++) {
    await pause(10)
    globalThis.gc()
  }
  return process.memoryUsage().heapUsed
}

async function bytesPerRequest() {
  const before = await heapBytes()
  for (let i = 0; i < REQUESTS; i++) await text((await once(get({ host: '127.0.0.1', port }), 'response'))[0])
  return ((await heapBytes()) - before) / REQUESTS
}

// The heap also grows while code warms up. Only a leak makes it grow in every round.
console.log(Math.min(await bytesPerRequest(), await bytesPerRequest(), await bytesPerRequest()))
await server.close()
