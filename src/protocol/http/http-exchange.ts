import type { Agent, AgentOptions, ClientRequest, IncomingMessage } from 'node:http'
import type { RequestOptions } from 'node:https'
import { readAtMost, toError } from '../../base/index.ts'
import { TlsMaterial } from '../wire/index.ts'

export interface HttpRequest {
  readonly method: 'GET' | 'POST'
  /** The path from `/v1` on, with the query. */
  readonly target: string
  readonly headers: Readonly<Record<string, string | number>>
  readonly body: string
  /** Longer answers are rejected. */
  readonly bytesMax: number
  /** Cancels the request. */
  readonly signal: AbortSignal
}

export interface HttpResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>
  readonly text: string
}

/** One URL, and how to connect to it. */
export interface HttpPlace {
  /** Without a trailing slash. */
  readonly url: string
  /** PEM text or file: the service's certificate authority. Default: those that Node.js trusts. */
  readonly ca: string | undefined
  /** The maximum number of idle connections to keep open. */
  readonly idleMax: number
}

/** The seam to HTTP: `node:http` in production; the simulator has its own. */
export interface HttpExchange {
  /** @throws Error with a readable reason if there is no complete answer */
  send(request: HttpRequest): Promise<HttpResponse>
  /** Fails the requests in progress. */
  close(): void
}

/**
 * Uses `node:http`: keeps connections open and follows no redirects. Not `fetch`, which accepts a certificate authority
 * only with another dependency, and needs twice the processor time for a call.
 */
export class NodeHttpExchange implements HttpExchange {
  readonly #url: string
  readonly #agent: Agent
  /** Opens a new connection for each request. */
  readonly #freshAgent: Agent
  readonly #authority: TlsMaterial | undefined

  constructor({ url, ca, idleMax: maxFreeSockets }: HttpPlace) {
    this.#url = url
    this.#authority = ca === undefined ? undefined : TlsMaterial.of({ ca })
    const tls = { minVersion: 'TLSv1.2' } as const
    const make = (settings: AgentOptions) =>
      new (moduleFor(url).Agent)(url.startsWith('https:') ? { ...settings, ...tls } : settings)
    this.#agent = make({ keepAlive: true, maxFreeSockets })
    this.#freshAgent = make({ keepAlive: false })
  }

  async send(request: HttpRequest): Promise<HttpResponse> {
    const first = this.#open(request, this.#agent)
    try {
      return await answerTo(first, request)
    } catch (thrown) {
      // The service closed an idle connection just as we reused it, which is not an error. All requests are idempotent,
      // so repeat it at once on a new connection.
      if (request.signal.aborted || !first.reusedSocket || !isReset(thrown)) throw thrown
      return await answerTo(this.#open(request, this.#freshAgent), request)
    }
  }

  close(): void {
    this.#agent.destroy()
    this.#freshAgent.destroy()
  }

  #open({ method, target, headers, signal }: HttpRequest, agent: Agent): ClientRequest {
    const ca = this.#authority?.current.ca
    return open(`${this.#url}${target}`, { method, headers, agent, signal, ...(ca !== undefined && { ca }) })
  }
}

/** A one-off request, as CLI commands send it. */
interface SingleRequest extends Pick<RequestOptions, 'method' | 'headers' | 'ca' | 'cert' | 'key'> {
  readonly body?: string
  /** From the request to the last byte of its answer. */
  readonly timeoutMs: number
}

/** Sends one request over a connection of its own. @throws Error with a readable reason, and Node's error as `cause` */
export async function sendOnce(
  url: string,
  { body = '', timeoutMs, ...options }: SingleRequest,
): Promise<HttpResponse> {
  const request = open(url, { ...options, agent: false, signal: AbortSignal.timeout(timeoutMs) })
  return await answerTo(request, { body, bytesMax: Number.POSITIVE_INFINITY })
}

function open(url: string, options: RequestOptions): ClientRequest {
  return moduleFor(url).request(url, options)
}

async function answerTo(
  request: ClientRequest,
  { body, bytesMax }: Pick<HttpRequest, 'body' | 'bytesMax'>,
): Promise<HttpResponse> {
  const response = await responseTo(request, body)
  const { statusCode: status = 0, headers } = response
  return { status, headers, text: await textOf(response, bytesMax) }
}

function responseTo(request: ClientRequest, body: string): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request.on('response', resolve)
    // Must stay attached: a later error without a listener would end the process.
    request.on('error', (error) => reject(new Error(`it can’t be reached: ${reasonOf(error)}`, { cause: error })))
    // After an unrequested 101, Node closes the connection without an error event. Has no effect after a response.
    request.on('close', () => reject(new Error('it closed the connection without an answer')))
    request.end(body)
  })
}

async function textOf(response: IncomingMessage, bytesMax: number): Promise<string> {
  const body = await readAtMost(response, bytesMax).catch((thrown: unknown) => {
    throw new Error(`its answer broke off: ${reasonOf(toError(thrown))}`, { cause: thrown })
  })
  if (body === undefined) throw new Error(`its answer is longer than ${bytesMax} bytes`)
  return body.toString('utf8')
}

function isReset(thrown: unknown): boolean {
  const { cause } = thrown as { readonly cause?: { readonly code?: string } }
  return cause?.code === 'ECONNRESET'
}

/** If all addresses of a host name fail, Node's error has a code but no message. */
function reasonOf(error: Error): string {
  const { code } = error as { readonly code?: string }
  return error.message === '' ? (code ?? error.name) : error.message
}

/** Loaded on demand, because many coordinators call no HTTP service. */
function moduleFor(url: string): Pick<typeof import('node:http'), 'Agent' | 'request'> {
  return url.startsWith('https:') ? process.getBuiltinModule('node:https') : process.getBuiltinModule('node:http')
}
