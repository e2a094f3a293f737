import type { ServerResponse } from 'node:http'
import { silentLogger, toError, warn } from '../../base/index.ts'

const SENDING = ['writeHead', 'flushHeaders', 'write', 'end'] as const
type Sending = (typeof SENDING)[number]
type Method = (...args: unknown[]) => unknown

/**
 * Calls `wait` when the application starts to send a response. If that returns a promise, the response stays in memory until it resolves.
 * Node has no asynchronous hook before the headers.
 */
export function delayResponse(response: ServerResponse, wait: (status: number) => Promise<unknown> | undefined): void {
  let state: 'unsent' | DelayedResponse | 'passing' = 'unsent'
  const start = (status: number): DelayedResponse | 'passing' => {
    const waiting = wait(status)
    if (waiting === undefined) return 'passing'
    const delayed = new DelayedResponse(response, status)
    void waiting.then(() => {
      state = 'passing'
      delayed.send()
    })
    return delayed
  }
  for (const method of SENDING) {
    const original = response[method] as Method
    Reflect.set(response, method, (...args: unknown[]): unknown => {
      if (state === 'unsent') state = start(method === 'writeHead' ? (args[0] as number) : response.statusCode)
      if (state === 'passing') return Reflect.apply(original, response, args)
      return state.add(method, original, args)
    })
  }
}

/** Collects the calls that send a response. To the application, the headers seem to have been sent. */
class DelayedResponse {
  readonly #response: ServerResponse
  readonly #calls: (() => unknown)[] = []
  readonly #closings: (() => unknown)[] = []
  readonly #restorers: (() => void)[] = []
  #length = 0

  constructor(response: ServerResponse, statusCode: number) {
    this.#response = response
    response.statusCode = statusCode
    // Later changes of these are undone. With HTTP/2, reading the inherited `statusMessage` would cause a warning.
    this.#replace(response, 'statusCode', statusCode)
    this.#replace(response, 'statusMessage', Object.getOwnPropertyDescriptor(response, 'statusMessage')?.value)
    // Middleware such as express-session reads Node's private `_header`.
    for (const key of ['headersSent', '_header']) this.#replace(response, key, true)
    for (const method of ['setHeader', 'appendHeader', 'removeHeader']) this.#replace(response, method, refuseHeader)
    // Express destroys the socket if a handler throws after its response, which would have been sent by then.
    this.#delayClosing(response, 'destroy')
    for (const method of ['destroy', 'end']) if (response.socket) this.#delayClosing(response.socket, method)
  }

  /** @returns what the method would return */
  add(method: Sending, original: Method, args: readonly unknown[]): unknown {
    const response = this.#response
    if (method !== 'writeHead') this.#calls.push(() => Reflect.apply(original, response, args))
    else if (this.#calls.length === 0) this.#calls.push(original.bind(response, ...args.map(copyOf)))
    else refuseHeader()
    if (method === 'end') for (const key of ['writableEnded', 'finished']) this.#replace(response, key, true)
    if (method !== 'write') return response
    this.#length += (args[0] as { readonly length?: number } | undefined)?.length ?? 0
    return !this.#isFull
  }

  send(): void {
    const response = this.#response
    for (const restore of this.#restorers.toReversed()) restore()
    try {
      const results = this.#calls.map((call) => call())
      // If the last call was a write that returned true, Node will emit no event.
      if (this.#isFull && results.at(-1) === true) response.emit('drain')
    } catch (error) {
      warn(silentLogger, {}, `the response to a joined call could not be sent: ${toError(error).message}`)
      fail(response)
    }
    // Node holds writes back until the next tick.
    for (const close of this.#closings) setImmediate(close)
  }

  get #isFull(): boolean {
    return this.#length >= this.#response.writableHighWaterMark
  }

  #delayClosing(target: object, method: string): void {
    const original = Reflect.get(target, method) as Method
    this.#replace(target, method, (...args: unknown[]): object => {
      this.#closings.push(original.bind(target, ...args))
      return target
    })
  }

  #replace(target: object, key: string, value: unknown): void {
    const own = Object.getOwnPropertyDescriptor(target, key)
    this.#restorers.push(() => (own ? Object.defineProperty(target, key, own) : Reflect.deleteProperty(target, key)))
    Object.defineProperty(target, key, { value, configurable: true, writable: true })
  }
}

function copyOf(value: unknown): unknown {
  if (Array.isArray(value)) return [...value]
  return typeof value === 'object' && value !== null ? { ...value } : value
}

/** The handler can no longer catch the error of its call. */
function fail(response: ServerResponse): void {
  try {
    for (const name of response.getHeaderNames()) response.removeHeader(name)
    response.writeHead(500, 'Internal Server Error').end()
  } catch {
    // A part of the response has been sent.
    response.destroy()
  }
}

function refuseHeader(): never {
  throw Object.assign(new Error('Cannot change headers after they are sent to the client'), {
    code: 'ERR_HTTP_HEADERS_SENT',
  })
}
