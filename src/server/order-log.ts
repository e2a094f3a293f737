import type { Logger } from '../base/index.ts'
import type { AdminAnswer } from './admin-answer.ts'
import type { Caller } from './inbound-access.ts'

/** Methods that change the fleet or copy its state. A backup is logged once, at its beginning. */
const ORDERS = /^(members\.(?!list)|transfer$|backup\.begin$|guard\.lift$|settle\.(force|acknowledge)$|approve$)/

/** Logs each order of an operator, with the caller and the result. */
export function logOrder(logger: Logger, caller: Caller, method: string, json: string, answer: AdminAnswer): void {
  if (!ORDERS.test(method)) return
  const { name, address } = caller
  const order = `${method} ${json}, requested by ${name ?? 'a caller without a name'} at ${address}`
  const details = { method, by: name, remoteAddress: address }
  if (answer.kind === 'result') logger.info(details, `${order}: done`)
  // The command retries by itself, at another node or a moment later.
  else if (answer.retryable) logger.debug({ ...details, code: answer.code }, `${order}: not now: ${answer.message}`)
  else logger.warn({ ...details, code: answer.code }, `${order}: refused with ${answer.code}: ${answer.message}`)
}
