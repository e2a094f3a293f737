import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { ClientRequest, IncomingMessage } from 'node:http'
import type { AnswerHeaders } from '../../client/index.ts'
import { BRANCH_HEADER } from '../../protocol/index.ts'
import { headerPairs } from './header-pairs.ts'

/** Receives the response to a request of this process that carried a ticket. */
export type ResponseListener = (ticket: string, headers: AnswerHeaders, status: number) => void

const TICKET_LINE = new RegExp(`^${BRANCH_HEADER}: (.*)`, 'im')

interface UndiciMessage {
  readonly request: { readonly headers: unknown }
  readonly response: { readonly headers: unknown; readonly statusCode: number }
}

interface NodeMessage {
  readonly request: ClientRequest
  readonly response: IncomingMessage
}

/**
 * Observes `fetch`, `node:http` and the clients that are built on them, through their public diagnostics channels. A handler that forwards
 * its ticket may drop the response's headers, so this is the only way to learn that another service has joined.
 *
 * @returns a function that stops it
 */
export function watchForwarding(listener: ResponseListener): () => void {
  const subscribers: Record<string, (message: unknown) => void> = {
    'undici:request:headers': (message) => {
      const { request, response } = message as UndiciMessage
      // Until version 6, undici keeps the headers as text.
      const ticket = ticketInText(request.headers) ?? byName(request.headers)[BRANCH_HEADER]
      if (ticket !== undefined) listener(ticket, byName(response.headers), response.statusCode)
    },
    'http.client.response.finish': (message) => {
      const { request, response } = message as NodeMessage
      // Headers that were passed as an array, such as `rawHeaders`, are only in Node's private `_header`.
      const ticket = request.getHeader(BRANCH_HEADER) ?? ticketInText(Reflect.get(request, '_header'))
      if (ticket !== undefined) listener(String(ticket), response.headers, response.statusCode!)
    },
  }
  for (const [name, subscriber] of Object.entries(subscribers)) subscribe(name, subscriber)
  return () => {
    for (const [name, subscriber] of Object.entries(subscribers)) unsubscribe(name, subscriber)
  }
}

function ticketInText(headers: unknown): string | undefined {
  return typeof headers === 'string' ? TICKET_LINE.exec(headers)?.[1] : undefined
}

function byName(headers: unknown): Record<string, string | undefined> {
  return Object.fromEntries(headerPairs(headers).map(([name, value]) => [String(name).toLowerCase(), String(value)]))
}
