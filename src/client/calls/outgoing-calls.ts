import { type BranchId, InvalidOptionsError, option, slotOf, type Txid } from '../../base/index.ts'
import { atPlace, type BranchEscapedError, callSite } from '../../databases/sql/index.ts'
import {
  BRANCH_HEADER,
  type Callers,
  type CallReport,
  type CallState,
  ESCAPES_HEADER,
  FAILED_STATUS,
  formatCallTicket,
  namesUnreportedCall,
  parseCallReport,
  parseEscapes,
  REPORT_HEADER,
  type ReportedBranch,
} from '../../protocol/index.ts'
import {
  TooManyBranchesError,
  TransactionAbortedError,
  type TransactionAbortReason,
  TransactionEndedError,
} from '../errors.ts'
import { notAwaited } from '../not-awaited.ts'
import { mayRunAgain } from '../retryable.ts'
import type { BranchNumbers } from './branch-numbers.ts'
import { type AnswerHeaders, type Carried, headerIn, unpackReport } from './portable-report.ts'
import { ServiceEscapes } from './service-escapes.ts'

/** Options of a call to a service that joins the transaction. */
export interface CallOptions {
  /**
   * Whether the transaction may commit without this call. If the call fails, or its outcome is unknown, only its own work is rolled back.
   * Default false: such a call aborts the transaction, even if the callback goes on.
   */
  readonly optional?: boolean
  /** How many branches the service, and the services that it calls, may need: 1 to 64. Default: a quarter of the free ones, at most 8. */
  readonly branches?: number
  /**
   * Promises that the call neither reads nor changes what earlier calls have written. It could not see that, so by default a service in
   * which the transaction has written refuses it.
   */
  readonly independent?: boolean
}

/** One call to a service that joins the transaction, over any transport. */
export interface ServiceCall {
  /** Send it with the request, once. It is printable ASCII. */
  readonly ticket: string
  /** Fires when the transaction can no longer commit. Cancel the request then. */
  readonly signal: AbortSignal
  /** Takes the report that came with the response, also with a failure. Another report after a success fails the call. */
  readonly report: (report: Carried) => void
}

/** Sends a request, and passes on the report before it resolves or throws. */
export type SendCall<T> = (call: ServiceCall) => T | PromiseLike<T>

/** The parts of a transaction that this file uses. */
export interface CallingTransaction {
  readonly txid: Txid
  readonly signal: AbortSignal
  readonly remainingMs: number
  /** False when the transaction has ended or can only abort. */
  readonly isOpen: boolean
  readonly abortCause?: Error | undefined
  readonly ageMs: number
  readonly expiresMs: number
  readonly secret: string | undefined
  readonly written: readonly string[]
  callers(): Promise<Callers>
  obstacleOf(service: string): Error | undefined
  accept(branches: readonly ReportedBranch[]): boolean
  abortWith(error: Error): void
  /** Aborts the transaction because its time is over. */
  expire(): void
}

interface OpenCall {
  readonly numbers: readonly BranchId[]
  readonly optional: boolean
  /** For messages. */
  readonly name: string
  /** The transaction's age when it began. */
  readonly sinceMs: number
}

/** The abort of a call that a service has stopped, whatever its handler responded. */
const STOPPED: Partial<Record<CallState, { reason: TransactionAbortReason; retryable: boolean }>> = {
  transient: { reason: 'callFailed', retryable: true },
  permanent: { reason: 'callFailed', retryable: false },
  transientVote: { reason: 'unreachable', retryable: true },
  permanentVote: { reason: 'votedAbort', retryable: false },
}

const checkOptions = option.object({
  optional: option.withDefault(option.flag, false),
  branches: option.optional(option.whole(1, 64)),
  independent: option.withDefault(option.flag, false),
} satisfies option.ChecksOf<CallOptions>)

/** Keeps a call's number short, because a ticket has room for only seven digits. */
const CALLS_MAX = 1_000_000

/**
 * A transaction's calls to services that join it.
 *
 * Invariants:
 * 1. Each call has its own number and its own branch numbers. Only its own report adds branches, and only once.
 * 2. A call that failed or brought no report aborts the transaction, unless it is optional. An error status is a failure, whatever
 *    the report says, because the application may repeat the call.
 * 3. The decision lists only the branches of accepted reports, so no other branch can commit.
 * 4. A success without a report is not retryable: the handler has probably run outside the transaction, and a retry would repeat its work.
 *    That also holds if a called service has received such a response, or if the call is optional.
 */
export class OutgoingCalls {
  readonly escapes = new ServiceEscapes()
  readonly #tx: CallingTransaction
  readonly #numbers: BranchNumbers
  readonly #open = new Map<number, OpenCall>()
  /** Where the running calls of `fetch` and `call` that are not optional began. */
  readonly #fetches = new Set<Error>()
  /** The values of the tickets that were sent and the reports that were read. */
  readonly #exchanged = new Set<string>()
  #count = 0
  #hasUnreportedCall = false
  /** The call that aborted the transaction. */
  #abortedBy: number | undefined
  #hasStrays = false
  /** The report that aborted the transaction, if it has one of the states in `STOPPED`. */
  #stopped: { readonly report: CallReport; readonly error: TransactionAbortedError } | undefined

  constructor(tx: CallingTransaction, numbers: BranchNumbers) {
    this.#tx = tx
    this.#numbers = numbers
  }

  /** Whether a call, here or further down, may have left branches that no accepted report names. */
  get mayHaveStrays(): boolean {
    return this.#hasStrays || this.#open.size > 0
  }

  /** A joined call passes it on to its own caller. */
  get stoppedBy(): CallReport | undefined {
    return this.#stopped?.report
  }

  /** How long the oldest open call has been running. */
  get longestMs(): number | undefined {
    const [oldest] = this.#open.values()
    return oldest && this.#tx.ageMs - oldest.sinceMs
  }

  /** See invariant 4. */
  get hasUnreportedCall(): boolean {
    return this.#hasUnreportedCall
  }

  /** The number of calls that have not been answered yet. */
  get openCount(): number {
    return this.#open.size
  }

  /** Whether a ticket or a report belongs to one of these calls. Those of a joined call's own caller can have the same numbers. */
  owns(header: string | undefined): boolean {
    return header !== undefined && this.#exchanged.has(header)
  }

  /** The error of the attempt: invariant 4 holds whatever the callback throws, also for the application's own retries. */
  withoutUnsafeRetry(failure: unknown): unknown {
    if (!this.#hasUnreportedCall || !mayRunAgain(failure)) return failure
    return this.#aborted('a call succeeded without a report, and a retry could repeat its work', false, failure)
  }

  /** See `Transaction.headers`. */
  async headers(options: CallOptions = {}): Promise<Record<string, string>> {
    return (await this.#begin(options)).headers
  }

  /** See `Transaction.fetch`. */
  fetch(input: string | URL | Request, init: RequestInit = {}, options: CallOptions = {}): Promise<Response> {
    return this.#awaited(options, () => this.#fetch(input, init, options))
  }

  /** See `Transaction.call`. */
  call<T>(send: SendCall<T>, options: CallOptions = {}): Promise<T> {
    return this.#awaited(options, () => this.#call(send, options))
  }

  async #awaited<T>(options: CallOptions, call: () => Promise<T>): Promise<T> {
    if (options.optional === true) return call()
    const site = callSite()
    this.#fetches.add(site)
    try {
      return await call()
    } finally {
      this.#fetches.delete(site)
    }
  }

  async #call<T>(send: SendCall<T>, options: CallOptions): Promise<T> {
    if (typeof send !== 'function') throw new InvalidOptionsError('send', 'a function that sends the request', send)
    const { call, name, headers } = await this.#begin(options)
    const { signal } = this.#enderOf(call)
    const reports: CallReport[] = []
    const report = (carried: Carried): void => {
      const read = this.#read(unpackReport(carried))
      if (read?.call === call) reports.push(read)
    }
    let value: T
    try {
      value = await send({ ticket: headers[BRANCH_HEADER]!, signal, report })
    } catch (error) {
      const own = reports.at(-1)
      // The application sees a failure and may repeat the call, so its work must not commit even if the service has joined.
      if (own === undefined) this.#failed(call, 'got no answer', true, error)
      else this.#take(own.state === 'joined' ? { ...own, state: 'failed' } : own, undefined)
      this.#throwIfStopped(call)
      throw error
    }
    const own = reports.pop()
    // P10: only one of the services could commit. Their reports may be equal, so a repeated report counts too.
    if (reports.some(({ state }) => state === 'joined')) {
      const what = 'got another report after a success; a ticket is for one request, so use one tx.call() for each'
      this.#failed(call, what, false, undefined)
      throw this.#aborted(`${name} ${what}`, false, undefined)
    }
    if (own !== undefined && this.#take(own, undefined)) return value
    this.#throwIfStopped(call)
    if (own !== undefined) throw this.#aborted(`${name} ${failureOf(own, undefined)}`, isTransient(own), undefined)
    const what = 'brought no report; pass the report of joins.run() to report()'
    this.#unreported(call, what, false)
    throw this.#aborted(`${name} ${what}`, false, undefined)
  }

  async #fetch(input: string | URL | Request, init: RequestInit, options: CallOptions): Promise<Response> {
    if (init.redirect === 'follow') {
      throw new InvalidOptionsError(
        'redirect',
        '"manual" or "error", because a redirect could pass the transaction on to another server',
        'follow',
      )
    }
    const { call, name, headers: own } = await this.#begin(options, targetOf(input, init))
    const headers = new Headers(init.headers ?? (input instanceof Request ? input.headers : undefined))
    headers.set(BRANCH_HEADER, own[BRANCH_HEADER]!)
    const given = init.signal ?? (input instanceof Request ? input.signal : undefined)
    const ender = this.#enderOf(call)
    const signal = given ? AbortSignal.any([ender.signal, given]) : ender.signal
    const redirect = init.redirect ?? 'manual'
    let answer: Response
    try {
      answer = await fetch(input, { ...init, headers, signal, redirect })
    } catch (error) {
      this.#failed(call, 'got no answer', true, error)
      // A broken connection has no code that `attempts` knows.
      if (!signal.aborted && error instanceof Error) Reflect.set(error, 'retryable', true)
      throw error
    }
    const report = this.#read(answer.headers)
    const { status } = answer
    const isReported = report?.call === call
    const unreported = `was answered with status ${status} and without a report, so its service has not joined`
    const hasJoined = isReported
      ? this.#take(report, status)
      : this.#unreported(call, unreported, status >= FAILED_STATUS)
    if (this.#stopped?.report.call === call) ender.abort()
    this.#throwIfStopped(call)
    // Only the response tells the application that an optional call has failed.
    const isMisleading = !hasJoined && options.optional === true && status < FAILED_STATUS
    if (!isMisleading) return answer
    ender.abort()
    if (!isReported) throw this.#aborted(`${name} ${unreported}, and its outcome is unknown`, false, undefined)
    return new Response(`${name} ${failureOf(report, status)}`, { status: 502, statusText: 'Rolled Back' })
  }

  /** See `Transaction.joined`. */
  joined(headers: AnswerHeaders, status?: number): void {
    const report = this.#read(headers)
    if (report === undefined || !this.#open.has(report.call)) {
      // Without a status it may be a success.
      const hasFailed = status !== undefined && status >= FAILED_STATUS
      const isRequired = [...this.#open.values()].some(({ optional }) => !optional)
      this.#hasUnreportedCall ||= !hasFailed && this.#open.size > 0
      const what = `an answer has no ${REPORT_HEADER} header for an open call of this transaction`
      const error = this.#aborted(what, hasFailed, undefined)
      if (isRequired) this.#tx.abortWith(error)
      throw error
    }
    // If the transaction has already failed, this error would hide the cause.
    const wasOpen = this.#tx.isOpen
    const { name } = this.#open.get(report.call)!
    if (this.#take(report, status) || !wasOpen) return
    this.#throwIfStopped(report.call)
    if (status !== undefined && status < FAILED_STATUS)
      throw this.#aborted(`${name} ${failureOf(report, status)}`, false, undefined)
  }

  /** Returns an error if a call that is not optional has no report yet, because the transaction must not commit then. */
  unreported(): Error | undefined {
    for (const site of this.#fetches) {
      return notAwaited(this.#tx.txid, { kind: 'calling', participant: undefined, place: atPlace(site) })
    }
    for (const { name, optional } of this.#open.values()) {
      if (optional) continue
      return this.#aborted(
        `the outcome of ${name} is unknown; hand each answer's headers to tx.joined`,
        true,
        undefined,
      )
    }
    return undefined
  }

  async #begin(options: CallOptions, target?: string) {
    const { optional, branches, independent } = checkOptions(options)
    const { secret } = this.#tx
    if (secret === undefined)
      throw new InvalidOptionsError(
        'secret',
        'given to this Concordat and to joining() in the services that it calls',
        secret,
      )
    const { cluster, recovery } = await this.#tx.callers()
    const { txid, remainingMs: timeoutMs, expiresMs, ageMs: sinceMs } = this.#tx
    if (!this.#tx.isOpen) throw new TransactionEndedError(txid, this.#tx.abortCause)
    const numbers = this.#count < CALLS_MAX ? this.#numbers.share(branches) : undefined
    if (numbers === undefined) throw this.#tooMany()
    const call = this.#count++
    const name = target === undefined ? `call ${call}` : `call ${call} (${target})`
    this.#open.set(call, { numbers, optional, name, sinceMs })
    const written = independent ? [] : this.#tx.written
    const ticket = formatCallTicket({ cluster, recovery, txid, call, numbers, timeoutMs, expiresMs, written }, secret)
    this.#exchanged.add(ticket)
    return { call, name, headers: { [BRANCH_HEADER]: ticket } }
  }

  /** The response would hide the cause: an application takes a failure for the handler's answer, such as "sold out". */
  #throwIfStopped(call: number): void {
    if (this.#stopped?.report.call === call) throw this.#tx.abortCause ?? this.#stopped.error
  }

  /**
   * Returns a controller that ends the call when the transaction aborts. If this call itself caused the abort, it does not, so the
   * caller can still read the answer.
   */
  #enderOf(call: number): AbortController {
    const own = new AbortController()
    const { signal } = this.#tx
    const end = (): void => {
      if (this.#abortedBy !== call) own.abort(signal.reason)
    }
    signal.addEventListener('abort', end, { once: true })
    return own
  }

  #read(headers: AnswerHeaders): CallReport | undefined {
    const value = headerIn(headers, REPORT_HEADER)
    const report = value === undefined ? undefined : parseCallReport(value)
    // A report of another transaction came from a cache or a faulty proxy.
    if (report?.txid !== this.#tx.txid) return undefined
    this.#exchanged.add(value!)
    const escapes = headerIn(headers, ESCAPES_HEADER) ?? ''
    this.#hasUnreportedCall ||= namesUnreportedCall(escapes, report.txid)
    for (const reported of parseEscapes(escapes, report.txid))
      this.#abortIfEscaped(report.call, this.escapes.add(report, reported))
    return report
  }

  /** Even an optional call aborts the transaction, because its work can't be rolled back. */
  #abortIfEscaped(call: number, escaped: BranchEscapedError | undefined): void {
    if (escaped === undefined) return
    this.#abortedBy ??= call
    this.#tx.abortWith(escaped)
  }

  /** @returns whether the call has become a part of the transaction */
  #take(report: CallReport, status: number | undefined): boolean {
    const open = this.#open.get(report.call)
    const used = new Set(report.branches.map(({ branch }) => slotOf(branch)))
    const isItsOwn = open !== undefined && used.size === report.branches.length && isSubset(used, open.numbers)
    if (!isItsOwn) return this.#failed(report.call, 'was answered with branches that are not its own', true, undefined)
    const isJoined = report.state === 'joined' && (status === undefined || status < FAILED_STATUS)
    // An answer that comes after the callback has ended has no effect.
    if (!this.#tx.isOpen && isJoined) return false
    // The abort reaches the branches of a failed call. Those of an optional one are strays.
    const isAccepted = (isJoined || !open.optional) && this.#tx.accept(report.branches)
    this.#hasStrays ||= report.hasStrays === true || (!isAccepted && used.size > 0)
    if (!isJoined) return this.#rolledBack(report, status, open)
    if (!isAccepted) return this.#failed(report.call, 'has branches that this application cannot end', false, undefined)
    this.#open.delete(report.call)
    this.#numbers.giveBack(open.numbers.filter((number) => !used.has(number)))
    return true
  }

  #rolledBack(report: CallReport, status: number | undefined, { name, optional }: OpenCall): false {
    const stopped = STOPPED[report.state]
    const cause = this.#tx.obstacleOf(report.service)
    const advice = stopped === undefined && isClientError(status) ? OPTIONAL_ADVICE : ''
    const what = `${name} ${failureOf(report, status)}${cause ? ` (${cause.message})` : ''}${advice}`
    const error = this.#aborted(what, isTransient(report, status), cause, stopped?.reason, report.service)
    if (stopped !== undefined && !optional && this.#tx.isOpen) this.#stopped = { report, error }
    return this.#close(report.call, error)
  }

  #unreported(call: number, what: string, retryable: boolean): false {
    this.#hasUnreportedCall ||= !retryable
    return this.#failed(call, what, retryable, undefined)
  }

  /** The call has ended without a report that names its branches. */
  #failed(call: number, what: string, retryable: boolean, cause: unknown): false {
    this.#hasStrays = true
    return this.#close(call, this.#aborted(`${this.#open.get(call)?.name ?? `call ${call}`} ${what}`, retryable, cause))
  }

  /** Aborts the transaction, unless the call is optional. The call's slots stay taken: a service may still hold such branches. */
  #close(call: number, error: Error): false {
    const open = this.#open.get(call)
    this.#open.delete(call)
    this.#abortIfEscaped(call, this.escapes.rollBack(call))
    if (open?.optional === true) return false
    this.#abortedBy ??= call
    // The service has the same deadline as this transaction, and may notice it a moment earlier.
    if (this.#tx.remainingMs === 0) this.#tx.expire()
    this.#tx.abortWith(error)
    return false
  }

  #aborted(
    what: string,
    mayPass: boolean,
    cause: unknown,
    reason: TransactionAbortReason = 'callFailed',
    participant?: string,
  ): TransactionAbortedError {
    const { hasUnreportedCall } = this
    const retryable = mayPass && !hasUnreportedCall
    const { txid } = this.#tx
    return new TransactionAbortedError(what, { txid, reason, participant, retryable, cause, hasUnreportedCall })
  }

  #tooMany(): TooManyBranchesError {
    const error = new TooManyBranchesError(
      'there are not enough branch numbers left for another call: a transaction has at most 64 branches; give calls fewer with { branches }, or make fewer at a time',
    )
    this.#tx.abortWith(error)
    return error
  }
}

const OPTIONAL_ADVICE = ', which aborts the transaction unless the call has the option { optional: true }'

/** Without the query and the login, which may hold secrets. */
function targetOf(input: string | URL | Request, { method }: RequestInit): string {
  const request = input instanceof Request ? input : undefined
  const url = URL.parse(request?.url ?? String(input))
  return `${method ?? request?.method ?? 'GET'} ${url === null ? 'an invalid URL' : url.origin + url.pathname}`
}

function failureOf({ service, state, why }: CallReport, status: number | undefined): string {
  if (STOPPED[state] !== undefined) return `failed in "${service}": ${why}`
  if (status !== undefined && status < FAILED_STATUS)
    return `was rolled back in "${service}" despite its status ${status}${why ? `: ${why}` : ''}`
  return `failed in "${service}"${status === undefined ? '' : ` with status ${status}`}${why ? `: ${why}` : ''}`
}

function isTransient({ state }: CallReport, status?: number): boolean {
  return STOPPED[state]?.retryable ?? (status === undefined || status >= 500)
}

function isClientError(status = 0): boolean {
  return status >= FAILED_STATUS && status < 500
}

function isSubset(some: ReadonlySet<BranchId>, all: readonly BranchId[]): boolean {
  return [...some].every((number) => all.includes(number))
}
