import { type Clock, parseJson, type TraceContext } from '../../../base/index.ts'
import { credentialHeaders, type ServiceCredentials } from '../../../protocol/http/index.ts'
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

/** The status is neither 200 nor 409, so the response is not a valid answer. */
export class HttpStatusError extends Error {
  readonly status: number

  constructor(status: number, detail: string) {
    super(`it answered ${status}${detail}`)
    this.status = status
  }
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
  if (status !== 200 && status !== 409) throw new HttpStatusError(status, problemIn(headers, text))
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

/** The service's own error message, if its answer has one. */
function problemIn(headers: HttpResponse['headers'], text: string): string {
  if (!isJson(headers)) return ''
  try {
    return problemOf(parseJson(text))
  } catch {
    return ''
  }
}

/** ` (CODE: message)` from a body with an error code; otherwise an empty string. */
export function problemOf(body: unknown): string {
  const { code, message } = Object(body) as { readonly code?: unknown; readonly message?: unknown }
  return typeof code === 'string' ? ` (${short(`${code}: ${String(message)}`)})` : ''
}

/** Truncates an untrusted string and removes control characters, so that it is safe in logs and on terminals. */
function short(text: string): string {
  return text.slice(0, 200).replace(/\p{C}/gu, '?')
}
