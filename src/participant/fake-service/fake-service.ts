import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { option } from '../../base/index.ts'
import { type Service, service } from '../../client/index.ts'
import { type JoiningOptions, joining } from '../joining/index.ts'
import { type BranchState, memoryDatabase } from './memory-database.ts'

/** A request that has reached the handler of a fake service. */
export interface FakeCall {
  readonly method: string
  /** The path and the query. */
  readonly url: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
  /** What has become of its work. `readOnly`: it did not write. `outside`: it was not part of a transaction. */
  state: BranchState | 'readOnly' | 'outside'
  /** What the handler threw. */
  error?: unknown
}

export interface FakeServiceOptions extends Pick<JoiningOptions, 'secret'> {
  /** Makes the response. Default: status 200 without a body. If it throws, the status is 500. */
  readonly handler?: (call: FakeCall) => Response | undefined | PromiseLike<Response | undefined>
  /** Whether the real service would write in this call. Default: unless its method is GET or HEAD. */
  readonly writes?: (call: FakeCall) => boolean
}

/** List it in the caller's `resources`. */
export interface FakeService extends Service, AsyncDisposable {
  /** Such as `http://127.0.0.1:40123`. */
  readonly url: string
  /** In the order of their arrival. A test may empty it. */
  readonly calls: FakeCall[]
  close(): Promise<void>
}

const checkOptions = option.object({
  secret: option.passedOn(),
  handler: option.optional(option.callback()),
  writes: option.optional(option.callback()),
} satisfies option.ChecksOf<FakeServiceOptions>)

/**
 * Starts a service on loopback that joins transactions as a real one does, but has no database. Its caller needs a deciding database.
 *
 * @throws InvalidOptionsError
 * @example
 * import { Concordat } from 'concordat'
 * import { fakeService } from 'concordat/testing'
 *
 * const secret = 'a secret for this test only'
 * await using stock = await fakeService('stock', { secret })
 * await using shop = new Concordat({ decideIn: flights, resources: [stock], secret, create: true })
 * await shop.transaction((tx) => tx.fetch(`${stock.url}/take/lamp`, { method: 'POST' }))
 * console.log(stock.calls[0]?.state) // committed
 */
export async function fakeService(name: string, options: FakeServiceOptions): Promise<FakeService> {
  checkOptions(options)
  const { secret, handler, writes = ({ method }) => method !== 'GET' && method !== 'HEAD' } = options
  const database = memoryDatabase()
  const joins = await joining({ name, secret, resources: [database] })
  const calls: FakeCall[] = []

  async function answer(request: IncomingMessage): Promise<Response> {
    const { method = '', url = '', headers } = request
    const tx = joins.transaction(request)
    const call: FakeCall = { method, url, headers, body: await text(request), state: tx ? 'readOnly' : 'outside' }
    calls.push(call)
    try {
      const branch = writes(call) ? await tx?.enlist(database) : undefined
      if (branch !== undefined) branch.work = Object.assign(call, branch.work)
      return (await handler?.(call)) ?? new Response()
    } catch (error) {
      call.error = error
      return new Response(null, { status: 500 })
    }
  }

  const server = createServer(
    joins.node((request, response) =>
      answer(request)
        .then(async (made) => {
          const body = await made.bytes()
          response.setHeaders(made.headers).writeHead(made.status).end(body)
        })
        .catch(() => response.destroy()),
    ),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const close = (): Promise<void> => {
    server.close().closeAllConnections()
    return joins.close()
  }
  return Object.assign(service(name, { url: `${url}/concordat` }), { url, calls, close, [Symbol.asyncDispose]: close })
}
