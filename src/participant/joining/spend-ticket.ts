import type { IncomingMessage } from 'node:http'
import type { Carried } from '../../client/index.ts'
import { BRANCH_HEADER } from '../../protocol/index.ts'

/**
 * P10: a ticket is for one service, because the caller reads one report. A handler that copies its request's headers would forward the
 * ticket with any client, seen or not. So the request's ticket gets this prefix, with which every release refuses it.
 */
export const SPENT = 'spent;'

/** Marks the ticket in a request of Node.js. Hand-made requests may have no `rawHeaders`. */
export function spendInNode({ headers, rawHeaders = [] }: IncomingMessage, spent: string): void {
  headers[BRANCH_HEADER] = spent
  for (let index = 0; index < rawHeaders.length; index += 2)
    if (rawHeaders[index]!.toLowerCase() === BRANCH_HEADER) rawHeaders[index + 1] = spent
}

/** @param incoming the request of Node.js from which `request` was made, if it is known */
export function spendInFetch(request: Request, incoming: IncomingMessage | undefined, spent: string): void {
  if (incoming?.headers?.[BRANCH_HEADER] !== undefined) spendInNode(incoming, spent)
  try {
    request.headers.set(BRANCH_HEADER, spent)
  } catch {
    // In Deno, a request's headers are immutable.
  }
}

/** gRPC's `metadata.get()` returns the metadata's own array. A string cannot be marked. */
export function spendInCarrier(carried: Carried, spent: string): void {
  if (Array.isArray(carried)) Reflect.set(carried, 0, spent)
}
