import type { ServerResponse } from 'node:http'
import type { AnswerHeaders, JoinedTransaction } from '../../client/index.ts'
import { ESCAPES_HEADER, FAILED_STATUS, REPORT_HEADER } from '../../protocol/index.ts'
import { delayResponse } from './delay-response.ts'

/** A handler may copy these from another service's response. The caller would take them for this service's, and commit without its work. */
export const REPORT_HEADERS: readonly string[] = [REPORT_HEADER, ESCAPES_HEADER]

/** The responses that `reportIn` has changed. Fastify may run `onSend` more than once. */
const reporting = new WeakSet<ServerResponse>()

/** Adds the report to the headers in `writeHead`, which every way to send an answer calls first, in Node too. */
export function reportIn(response: ServerResponse, joined: JoinedTransaction): void {
  if (reporting.has(response)) return
  reporting.add(response)
  const { writeHead } = response
  let own: string | undefined
  const withReportHeader = (status: number, ...rest: unknown[]): ServerResponse => {
    if (response.headersSent) return Reflect.apply(writeHead, response, [status, ...rest]) as ServerResponse
    const others = rest.map((argument) => moveReport(argument, response))
    // If an earlier call has thrown, the header is this service's own.
    if (response.getHeader(REPORT_HEADER) !== own) joined.noteResponse(response.getHeaders() as AnswerHeaders)
    joined.seal(status < FAILED_STATUS)
    const headers = joined.headers(status < FAILED_STATUS)
    own = headers.get(REPORT_HEADER)
    for (const [name, value] of headers) response.setHeader(name, value)
    return Reflect.apply(writeHead, response, [status, ...others]) as ServerResponse
  }
  response.writeHead = withReportHeader as ServerResponse['writeHead']
  delayResponse(response, (status) => (joined.needsDatabase ? joined.answer(status < FAILED_STATUS) : undefined))
}

/** The headers that are passed to `writeHead` override those of `setHeader`. @returns the argument without a report */
function moveReport(argument: unknown, response: ServerResponse): unknown {
  const pairs = headerPairs(argument)
  const moved = pairs.filter(([name]) => REPORT_HEADERS.includes(String(name).toLowerCase()))
  if (moved.length === 0) return argument
  for (const [name, value] of moved) response.setHeader(String(name), String(value))
  const others = pairs.filter((pair) => !moved.includes(pair))
  return Array.isArray(argument) ? others.flat() : Object.fromEntries(others)
}

/** Ends the call, and copies the response, because the headers of a `fetch` response are immutable. */
export async function withReport(response: Response, joined: JoinedTransaction, isHandled = true): Promise<Response> {
  // As in `runCall`: a statement that was not awaited may be sent only after a few promises.
  await new Promise<void>((resolve) => process.nextTick(resolve))
  const { status, statusText } = response
  joined.noteResponse(response.headers)
  const headers = new Headers(response.headers)
  for (const [name, value] of await joined.answer(isHandled && status < FAILED_STATUS)) headers.set(name, value)
  return new Response(response.body && readWithin(joined, response.body), { status, statusText, headers })
}

/** P10: a stream produces its chunks in the context of its reader, the server, where a write would commit by itself. Here it is refused. */
function readWithin(joined: JoinedTransaction, body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
  const reader = body.getReader()
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const { done, value } = await joined.call(() => reader.read())
    if (done) controller.close()
    else controller.enqueue(value)
  }
  const cancel = (reason: unknown): Promise<void> => joined.call(() => reader.cancel(reason))
  return new ReadableStream({ pull, cancel }, { highWaterMark: 0 })
}

/** Node and undici pass headers as an object, or as an array in which names and values alternate. Anything else has none. */
export function headerPairs(headers: unknown): readonly (readonly [name: unknown, value: unknown])[] {
  if (!Array.isArray(headers)) return typeof headers === 'object' && headers !== null ? Object.entries(headers) : []
  return headers.flatMap((name: unknown, index) => (index % 2 === 0 ? [[name, headers[index + 1]] as const] : []))
}
