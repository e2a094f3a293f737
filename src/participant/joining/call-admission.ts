import type { IncomingMessage } from 'node:http'
import { type ClusterId, ConcordatError, type Logger } from '../../base/index.ts'
import type { Carried, JoinedTransaction, LockWaitReporter } from '../../client/index.ts'
import {
  BRANCH_HEADER,
  type CallTicket,
  formatCallReport,
  parseCallTicket,
  REPORT_HEADER,
} from '../../protocol/index.ts'
import { ANSWER_HEADERS } from '../http/service-messages.ts'
import type { JoinedCalls } from './joined-calls.ts'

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

type JoinRefusal = 'JOIN_BAD_HEADER' | 'JOIN_WRONG_CLUSTER' | 'JOIN_REPEATED' | 'JOIN_OVER' | 'JOIN_BUSY'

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
  readonly clusterId: ClusterId
  readonly calls: JoinedCalls
  readonly waits: Pick<LockWaitReporter, 'start'>
  readonly openMax: number
  readonly timeoutMaxMs: number
  readonly isClosing: () => boolean
  readonly logger: Logger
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
    const ticket = ticketOf(header)
    if (ticket === undefined) {
      const problem = header.startsWith(SPENT)
        ? 'was forwarded by a service that had joined with it, so the call was refused; that service must call others with tx.fetch()'
        : 'is malformed, so the call was refused; pass it on exactly as tx.fetch, tx.headers() or tx.call() created it'
      const message = `the ticket (the header ${BRANCH_HEADER}) ${problem}`
      return this.#refuse(400, 'JOIN_BAD_HEADER', message, undefined)
    }
    const admitted = this.#refusalFor(ticket) ?? this.#join(request, ticket)
    if (admitted.kind === 'joined') spend(SPENT + header)
    return admitted
  }

  /** The call whose ticket is `header`, which a request of this process carries. */
  holderOf(header: string): JoinedTransaction | undefined {
    const ticket = ticketOf(header.startsWith(SPENT) ? header.slice(SPENT.length) : header)
    if (ticket?.numbers[0] === undefined) return undefined
    const joined = this.#parts.calls.find(ticket.txid, ticket.numbers[0])
    return String(joined?.ticket.numbers) === String(ticket.numbers) ? joined : undefined
  }

  #refusalFor(ticket: CallTicket): RefusedCall | undefined {
    const { clusterId, calls, openMax, isClosing } = this.#parts
    const report = formatCallReport({ txid: ticket.txid, call: ticket.call, state: 'failed', branches: [] })
    const refuse = (status: number, code: JoinRefusal, message: string) => this.#refuse(status, code, message, report)
    if (ticket.cluster !== clusterId) {
      const message = `the call belongs to a transaction of cluster ${ticket.cluster}, but this service belongs to cluster ${clusterId}`
      return refuse(409, 'JOIN_WRONG_CLUSTER', message)
    }
    if (ticket.timeoutMs === 0)
      return refuse(409, 'JOIN_OVER', 'the transaction had already reached its deadline when the call was made')
    if (isClosing()) return refuse(503, 'JOIN_BUSY', 'this instance is closing and accepts no more transactions')
    if (calls.size >= openMax)
      return refuse(503, 'JOIN_BUSY', `this instance has reached its limit of ${openMax} open calls (openMax)`)
    return undefined
  }

  #join(request: object, ticket: CallTicket): Admitted {
    const timeoutMs = Math.min(ticket.timeoutMs, this.#parts.timeoutMaxMs)
    const joined = this.#parts.calls.join({ ...ticket, timeoutMs })
    if (joined !== undefined) {
      this.#parts.waits.start()
      this.#byRequest.set(request, joined)
      return { kind: 'joined', joined }
    }
    // Without a report, because the first call may still be running or have sent its report.
    const message =
      'this call was already received; if a proxy repeats requests, turn that off. If a handler calls its own process, use a function call instead'
    return this.#refuse(409, 'JOIN_REPEATED', message, undefined)
  }

  /** @param report undefined if the caller must not conclude that nothing was done */
  #refuse(status: number, code: JoinRefusal, message: string, report: string | undefined): RefusedCall {
    this.#parts.logger.warn({ code }, message)
    const headers = { ...ANSWER_HEADERS, ...(report !== undefined && { [REPORT_HEADER]: report }) }
    const error = new JoinRefusedError(code, message)
    return { kind: 'refused', status, headers, body: JSON.stringify({ code, message }), error, report }
  }
}

function ticketOf(header: string): CallTicket | undefined {
  try {
    return parseCallTicket(header)
  } catch {
    return undefined
  }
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
