import { type Clock, parseJson, type TraceContext } from '../../base/index.ts'
import { credentialHeaders, type ServiceCredentials } from './credentials.ts'
import {
  type HttpExchange,
  type HttpPlace,
  type HttpRequest,
  type HttpResponse,
  NodeHttpExchange,
} from './http-exchange.ts'

/** How to call a service. */
export interface HttpCallerOptions extends HttpPlace {
  readonly credentials: ServiceCredentials
  /** From the request to the last byte of its answer. */
  readonly timeoutMs: number
  readonly clock: Clock
  /** Default: over `node:http`. */
  readonly exchange?: ((place: HttpPlace) => HttpExchange) | undefined
}

export interface HttpCall {
  readonly method: 'GET' | 'POST'
  /** The path from `/v1` on, with the query. */
  readonly target: string
  readonly body: string
  /** Longer answers are rejected. */
  readonly bytesMax: number
  readonly trace?: TraceContext | undefined
}

/** A valid answer: 200, or 409 with a reason. Any other status throws. */
export interface HttpAnswer {
  readonly status: 200 | 409
  readonly body: unknown
}

/** The response is not a valid answer. The message has the service's own, if its body has one. */
export class HttpStatusError extends Error {
  readonly status: number
  /** Without the service's message, which may quote its users' data. */
  readonly summary: string

  constructor(status: number, body: unknown) {
    const { code, message } = Object(body) as { readonly code?: unknown; readonly message?: unknown }
    const describe = (detail: string): string =>
      `it answered ${status}${typeof code === 'string' ? ` (${short(code + detail)})` : ''}`
    super(describe(`: ${String(message)}`))
    this.status = status
    this.summary = describe('')
  }
}

/** The message of a failed decision for a coordinator's status, which viewers can read. */
export function messageForStatus(error: Error): string {
  return error instanceof HttpStatusError ? error.summary : error.message
}

/** Calls one URL and accepts only valid answers. Does not follow redirects. */
export class HttpCaller {
  readonly #options: HttpCallerOptions
  readonly #exchange: HttpExchange

  constructor(options: HttpCallerOptions) {
    const { exchange = (place) => new NodeHttpExchange(place) } = options
    this.#options = options
    this.#exchange = exchange(options)
  }

  /** @throws Error with a readable reason if there is no valid answer */
  async ask(call: HttpCall): Promise<HttpAnswer> {
    const { clock, timeoutMs } = this.#options
    const timeout = new AbortController()
    const timer = clock.after(timeoutMs, () => timeout.abort())
    try {
      return read(await this.#exchange.send({ ...call, headers: this.#headersOf(call), signal: timeout.signal }))
    } catch (thrown) {
      throw timeout.signal.aborted
        ? new Error(`it did not answer in full within ${timeoutMs} ms`, { cause: thrown })
        : thrown
    } finally {
      clock.cancel(timer)
    }
  }

  /** Fails the calls in progress. */
  close(): void {
    this.#exchange.close()
  }

  #headersOf({ method, target, body, trace }: HttpCall): HttpRequest['headers'] {
    const { credentials, clock } = this.#options
    const seconds = Math.floor(clock.wallMs() / 1_000)
    return {
      accept: 'application/json',
      'accept-encoding': 'identity',
      ...(method === 'POST' && { 'content-type': 'application/json', 'content-length': Buffer.byteLength(body) }),
      ...trace,
      ...credentialHeaders(credentials, seconds, { method, target, body }),
    }
  }
}

function read({ status, headers, text }: HttpResponse): HttpAnswer {
  if (status >= 300 && status < 400) {
    throw new Error(
      `it answered ${status}, a redirect, which coordinators don't follow; configure the URL that it leads to`,
    )
  }
  if (status !== 200 && status !== 409) throw new HttpStatusError(status, errorBodyOf(headers, text))
  if (!isJson(headers)) {
    const type = headers['content-type']
    throw new Error(
      `it answered ${status} with ${type === undefined ? 'no content type' : short(String(type))}, not application/json`,
    )
  }
  try {
    return { status, body: parseJson(text) }
  } catch (cause) {
    throw new Error(`it answered ${status} with a body that is not JSON`, { cause })
  }
}

function isJson(headers: HttpResponse['headers']): boolean {
  const encoding = headers['content-encoding'] ?? 'identity'
  return encoding === 'identity' && /^application\/json\s*(;|$)/i.test(String(headers['content-type'] ?? ''))
}

function errorBodyOf(headers: HttpResponse['headers'], text: string): unknown {
  try {
    return isJson(headers) ? parseJson(text) : undefined
  } catch {
    return undefined
  }
}

/** Truncates an untrusted string and removes control characters, so that it is safe in logs and on terminals. */
function short(text: string): string {
  return text.slice(0, 200).replace(/\p{C}/gu, '?')
}
