import type { IncomingMessage } from 'node:http'
import { ConcordatError } from '../../base/index.ts'
import { type Carried, type JoinedService, JoinedTransaction, unlistedService } from '../../client/index.ts'
import {
  BRANCH_HEADER,
  type CallTicket,
  formatCallReport,
  REPORT_HEADER,
  type ReadTicket,
  readCallTicket,
} from '../../protocol/index.ts'
import { ANSWER_HEADERS } from '../http/service-messages.ts'
import type { OpenCalls } from './open-calls.ts'
import type { JoiningSettings } from './options.ts'

/**
 * P10: a ticket is for one service, because the caller reads one report. A handler that copies its request's headers would forward the
 * ticket with any client, seen or not. So the request's ticket gets this prefix, with which every release refuses it.
 */
const SPENT = 'spent;'

/** The answer to a refused call, whose handler does not run. */
export interface RefusedCall {
  readonly kind: 'refused'
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
  /** The same for transports other than HTTP. */
  readonly error: JoinRefusedError
  readonly report: string | undefined
}

const STATUSES = {
  JOIN_BAD_HEADER: 400,
  JOIN_UNAUTHORIZED: 401,
  JOIN_WRONG_CLUSTER: 409,
  JOIN_UNKNOWN_SERVICE: 409,
  JOIN_WRITTEN: 409,
  JOIN_OVER: 409,
  JOIN_BUSY: 503,
} as const

type JoinRefusal = keyof typeof STATUSES

/** The service has refused a call, and did not run its handler. */
export class JoinRefusedError extends ConcordatError {
  readonly code: JoinRefusal
  override readonly retryable: boolean

  constructor(code: JoinRefusal, message: string) {
    super(message)
    this.code = code
    this.retryable = code === 'JOIN_BUSY'
  }
}

/** Whether a call is admitted. `plain`: it is not part of a transaction. */
export type Admitted =
  { readonly kind: 'plain' } | { readonly kind: 'joined'; readonly joined: JoinedTransaction } | RefusedCall

export interface CallAdmissionParts {
  readonly settings: JoiningSettings
  readonly service: JoinedService
  readonly calls: OpenCalls
  readonly isClosing: () => boolean
}

/**
 * Admits or refuses each call by its header. A call with the header is joined or refused, never handled as a plain one:
 * otherwise its effects would stay when the caller's transaction aborts.
 */
export class CallAdmission {
  readonly #parts: CallAdmissionParts
  readonly #byRequest = new WeakMap<object, JoinedTransaction>()

  constructor(parts: CallAdmissionParts) {
    this.#parts = parts
  }

  /** The call that `request` has joined. Accepts Node's request and a framework's wrapper around it. */
  joinedBy(request: object): JoinedTransaction | undefined {
    // A WeakMap returns undefined for keys that are not objects.
    return this.#byRequest.get(request) ?? this.#byRequest.get((request as { raw: object }).raw)
  }

  /**
   * @param header the value of `concordat-tx` in `request`, if present
   * @param spend replaces that value: see `SPENT`
   */
  admit(request: object, header: string | undefined, spend: (spent: string) => void): Admitted {
    if (header === undefined) return { kind: 'plain' }
    const { settings, service, calls } = this.#parts
    const ticket = readCallTicket(header, settings.secret)
    if (ticket === 'malformed')
      return this.#refuse(new JoinRefusedError('JOIN_BAD_HEADER', badHeader(header)), undefined)
    const refusal = this.#refusalOf(ticket)
    if (refusal !== undefined) return this.#refuse(refusal, ticket)
    const joined = new JoinedTransaction(
      { ...ticket, timeoutMs: Math.min(ticket.timeoutMs, settings.timeoutMaxMs) },
      service,
    )
    calls.add(joined, header)
    this.#byRequest.set(request, joined)
    spend(SPENT + header)
    return { kind: 'joined', joined }
  }

  /** The call whose ticket is `header`, which a request of this process carries. */
  holderOf(header: string): JoinedTransaction | undefined {
    return this.#parts.calls.holderOf(header.startsWith(SPENT) ? header.slice(SPENT.length) : header)
  }

  #refusalOf(ticket: ReadTicket): JoinRefusedError | undefined {
    const { settings, service, calls, isClosing } = this.#parts
    const { name, cluster, resources, openMax } = settings
    const { recovery, written, expiresMs } = ticket
    const refusal = (code: JoinRefusal, message: string): JoinRefusedError => new JoinRefusedError(code, message)
    if (!ticket.isSigned)
      return refusal(
        'JOIN_UNAUTHORIZED',
        'the ticket is not signed with a secret of this service; give both the same secret',
      )
    if (recovery === undefined ? ticket.cluster !== cluster : name === undefined) {
      const own =
        recovery !== undefined ? 'has no name' : cluster ? `belongs to cluster ${cluster}` : 'has no coordinators'
      const caller = recovery === undefined ? `belongs to cluster ${ticket.cluster}` : 'has a deciding database'
      return refusal(
        'JOIN_WRONG_CLUSTER',
        `the caller ${caller}, but this service ${own}; see the options of joining()`,
      )
    }
    const lateMs = service.clock.wallMs() - expiresMs
    if (ticket.timeoutMs === 0 || lateMs >= 0) {
      const message = `the transaction reached its deadline ${Math.max(0, Math.round(lateMs))} ms ago by this service's clock; raise its timeoutMs, or synchronize the clocks`
      return refusal('JOIN_OVER', message)
    }
    if (recovery?.unreached.includes(service.name))
      return refusal(
        'JOIN_BUSY',
        'the caller has not reached the endpoints of this service yet, so it could not end its branches',
      )
    if (recovery?.services.includes(service.name) === false)
      return refusal(
        'JOIN_UNKNOWN_SERVICE',
        `the caller has not reached the endpoints of "${name}", which are under ${settings.path}; ${unlistedService(name)}, or correct the name and the URL there`,
      )
    if ((recovery === undefined ? resources : [service]).some((each) => written.includes(each.name))) {
      const message =
        'an earlier call of this transaction has written here, and this one could not see that. Do related work in one call, or pass { independent: true } if the calls use different rows'
      return refusal('JOIN_WRITTEN', message)
    }
    if (isClosing()) return refusal('JOIN_BUSY', 'this instance is closing and accepts no more transactions')
    if (calls.size >= openMax)
      return refusal('JOIN_BUSY', `this instance has reached its limit of ${openMax} open calls (openMax)`)
    return undefined
  }

  #refuse(error: JoinRefusedError, ticket: CallTicket | undefined): RefusedCall {
    const { name: service, logger } = this.#parts.service
    const { code, message, retryable } = error
    logger.warn({ code }, message)
    // An expired call may have been held up on its way.
    const state = retryable || code === 'JOIN_OVER' ? 'transient' : 'permanent'
    const report = ticket && formatCallReport({ ...ticket, state, service, branches: [], why: `${code}: ${message}` })
    const headers = { ...ANSWER_HEADERS, ...(report !== undefined && { [REPORT_HEADER]: report }) }
    return { kind: 'refused', status: STATUSES[code], headers, body: JSON.stringify({ code, message }), error, report }
  }
}

function badHeader(header: string): string {
  const problem = header.startsWith(SPENT)
    ? 'was forwarded by a service that had joined with it, so the call was refused; that service must call others with tx.fetch()'
    : 'is malformed, or from another release, so the call was refused; pass it on exactly as tx.fetch, tx.headers() or tx.call() of this release created it'
  return `the ticket (the header ${BRANCH_HEADER}) ${problem}`
}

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
