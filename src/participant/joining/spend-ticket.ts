import type { IncomingMessage } from 'node:http'
import { BRANCH_HEADER } from '../../protocol/index.ts'

/**
 * P10: a ticket is for one service, because the caller reads one report. A handler that copies its request's headers would forward the
 * ticket with any client, seen or not. So under `strict`, the request's ticket gets this prefix, with which every release refuses it.
 */
export const SPENT = 'spent;'

export function spendTicket(request: IncomingMessage | Request, ticket: string): void {
  const spent = SPENT + ticket
  if (!('rawHeaders' in request)) return trySet(request.headers, spent)
  const { headers, rawHeaders } = request
  headers[BRANCH_HEADER] = spent
  for (let index = 0; index < rawHeaders.length; index += 2)
    if (rawHeaders[index]!.toLowerCase() === BRANCH_HEADER) rawHeaders[index + 1] = spent
}

function trySet(headers: Headers, spent: string): void {
  try {
    headers.set(BRANCH_HEADER, spent)
  } catch {
    // In Deno, a request's headers are immutable.
  }
}
