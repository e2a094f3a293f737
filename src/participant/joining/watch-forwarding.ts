import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { ClientRequest, IncomingMessage } from 'node:http'
import type { JoinedTransaction } from '../../client/index.ts'
import { BRANCH_HEADER } from '../../protocol/index.ts'
import { headerPairs } from './add-report.ts'

/** Finds the call that has joined with a ticket. */
export type FindHolder = (ticket: string) => Pick<JoinedTransaction, 'noteRequest' | 'noteResponse'> | undefined

const TICKET_LINE = new RegExp(`^${BRANCH_HEADER}: (.*)`, 'im')

interface UndiciMessage {
  readonly request: { readonly headers: unknown }
  readonly response: { readonly headers: unknown }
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
export function watchForwarding(holderOf: FindHolder): () => void {
  const sent = (ticket: string | undefined): void => {
    if (ticket !== undefined) holderOf(ticket)?.noteRequest(ticket)
  }
  const answered = (ticket: string | undefined, headers: unknown): void => {
    if (ticket !== undefined) holderOf(ticket)?.noteResponse(byName(headers), ticket)
  }
  const subscribers = {
    'undici:request:create': (message: UndiciMessage) => sent(undiciTicket(message)),
    'http.client.request.start': (message: NodeMessage) => sent(nodeTicket(message)),
    'undici:request:headers': (message: UndiciMessage) => answered(undiciTicket(message), message.response.headers),
    'http.client.response.finish': (message: NodeMessage) => answered(nodeTicket(message), message.response.headers),
  } as Record<string, (message: unknown) => void>
  for (const [name, subscriber] of Object.entries(subscribers)) subscribe(name, subscriber)
  return () => {
    for (const [name, subscriber] of Object.entries(subscribers)) unsubscribe(name, subscriber)
  }
}

/** Until version 6, undici keeps the headers as text. */
function undiciTicket({ request }: UndiciMessage): string | undefined {
  return ticketInText(request.headers) ?? byName(request.headers)[BRANCH_HEADER]
}

/** Headers that were passed as an array, such as `rawHeaders`, are only in Node's private `_header`. */
function nodeTicket({ request }: NodeMessage): string | undefined {
  return request.getHeader(BRANCH_HEADER)?.toString() ?? ticketInText(Reflect.get(request, '_header'))
}

function ticketInText(headers: unknown): string | undefined {
  return typeof headers === 'string' ? TICKET_LINE.exec(headers)?.[1] : undefined
}

function byName(headers: unknown): Record<string, string | undefined> {
  return Object.fromEntries(headerPairs(headers).map(([name, value]) => [String(name).toLowerCase(), String(value)]))
}
