import type { Attempt, Reply } from '../trace.ts'

/** One run of the caller's callback or of a handler, and what the oracle may expect of it. */
export class Scope {
  readonly attempt: Attempt
  readonly isFirstAttempt: boolean
  /** This scope and those around it, except for the caller's. */
  readonly calls: readonly Scope[]
  /** Whether the call seemed to succeed to the code that made it. */
  readonly reply: Reply = { state: 'pending' }
  mayFail = false
  hasParallelSteps = false
  /** Why it must not become a part of a commit. */
  mustFail: string | undefined
  /** Why its attempt must be the last. */
  mustNotRetry: string | undefined
  /** A service whose vote reports an escape, so BRANCH_ESCAPED must name it. */
  mustBeNamed: string | undefined
  /** Parts of the warnings that a service must log about its transaction. */
  readonly mustWarnOf: string[] = []
  /** The header of the handler's request. */
  ticket: string | undefined
  /** What its handler does after the response. The code that made the call waits for it. */
  afterResponse: (() => Promise<unknown>) | undefined
  /** The headers of the last response that it received. */
  received: Readonly<Record<string, string>> = {}
  /** The scope that fails if this one does. An optional call has none. */
  readonly #dependent: Scope | undefined

  constructor(attempt: Attempt, isFirstAttempt: boolean, parent?: Scope, isOptional = false) {
    this.attempt = attempt
    this.isFirstAttempt = isFirstAttempt
    this.calls = parent === undefined ? [] : [...parent.calls, this]
    this.#dependent = isOptional ? undefined : parent
  }

  get isCaller(): boolean {
    return this.calls.length === 0
  }

  /** Whether its work belongs to a commit of its attempt. */
  get isKept(): boolean {
    return this.calls.every(({ reply }) => reply.state === 'done')
  }

  child(isOptional: boolean): Scope {
    return new Scope(this.attempt, this.isFirstAttempt, this, isOptional)
  }

  /** Keeps the first copy of the ticket. */
  keepTicket(ticket: unknown): void {
    if (typeof ticket === 'string') this.ticket ??= ticket
  }

  /** After a transient failure, the transaction must still commit in its second attempt. */
  permitFailure(isTransient = false): void {
    this.mayFail = true
    if (this.isCaller && !isTransient) this.attempt.mayAbort = true
    this.#dependent?.permitFailure(isTransient)
  }
}
