import { once } from 'node:events'
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import type { Prng } from '../../../src/base/index.ts'

export const MISHAPS = {
  dropped: 'whose response was dropped',
  retried: 'repeated after their response',
  doubled: 'sent to both replicas at once',
  late: 'repeated up to 4 s later',
} as const

export type Mishap = keyof typeof MISHAPS

/** Of each mishap, for each request. */
export const MISHAP_CHANCE = 0.015
/** Beyond the transactions' timeout, so that some tickets have expired. */
const LATE_MS_MAX = 4_000

interface Reply {
  readonly head: IncomingMessage
  readonly body: Buffer
}

export interface BalancerPlan {
  readonly prng: Prng
  /** Those of the replicas that are listening now. */
  ports(): readonly number[]
  onMishap(mishap: Mishap, isCall: boolean): void
}

/** A round-robin HTTP proxy that repeats requests and drops responses, both of calls and of the callers' requests to the endpoints. */
export class Balancer {
  readonly #plan: BalancerPlan
  readonly #agent = new Agent({ keepAlive: true })
  readonly #server = createServer((incoming, response) =>
    this.#serve(incoming, response).catch(() => response.destroy()),
  )
  readonly #late = new Map<NodeJS.Timeout, () => Promise<unknown>>()
  readonly #running = new Set<Promise<unknown>>()
  #turn = 0
  #isCalm = false

  constructor(plan: BalancerPlan) {
    this.#plan = plan
  }

  /** @returns its URL */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** Ends the mishaps, and sends the late repeats now. Resolves when all requests have their responses. */
  async calm(): Promise<void> {
    this.#isCalm = true
    for (const repeat of this.#late.values()) void repeat()
    await Promise.all(this.#running)
  }

  close(): void {
    for (const timer of this.#late.keys()) clearTimeout(timer)
    this.#server.close().closeAllConnections()
    this.#agent.destroy()
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const { prng, onMishap } = this.#plan
    const body = await buffer(incoming)
    const forward = () => this.#forward(incoming, body)
    const mishap = this.#isCalm ? undefined : (Object.keys(MISHAPS) as Mishap[]).find(() => prng.chance(MISHAP_CHANCE))
    if (mishap !== undefined) onMishap(mishap, !incoming.url?.startsWith('/concordat/'))
    if (mishap === 'late') this.#repeatLater(forward)
    if (mishap === 'retried') await forward()
    const first = await (mishap === 'doubled' ? Promise.race([forward(), forward()]) : forward())
    // As nginx does with `proxy_next_upstream non_idempotent`, when a replica dies.
    const reply = first ?? (await forward())
    if (mishap === 'dropped') response.destroy()
    else if (reply === undefined) response.writeHead(502).end()
    else response.writeHead(reply.head.statusCode!, reply.head.headers).end(reply.body)
  }

  #repeatLater(forward: () => Promise<unknown>): void {
    const repeat = (): Promise<unknown> => {
      clearTimeout(timer)
      this.#late.delete(timer)
      return forward()
    }
    const timer = setTimeout(repeat, this.#plan.prng.below(LATE_MS_MAX))
    this.#late.set(timer, repeat)
  }

  /** A replica does not learn that the client has left, so it prepares calls that nobody waits for. @returns undefined after a failure */
  #forward({ method, url: path, headers }: IncomingMessage, body: Buffer): Promise<Reply | undefined> {
    const ports = this.#plan.ports()
    const port = ports[this.#turn++ % ports.length]
    if (port === undefined) return Promise.resolve(undefined)
    const exchange = new Promise<IncomingMessage>((resolve, reject) => {
      request({ host: '127.0.0.1', port, method, path, headers, agent: this.#agent }, resolve)
        .on('error', reject)
        .end(body)
    })
      .then(async (head) => ({ head, body: await buffer(head) }))
      .catch(() => undefined)
      .finally(() => this.#running.delete(exchange))
    this.#running.add(exchange)
    return exchange
  }
}
