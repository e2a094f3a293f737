import type { TransactionOutcome } from '../../src/exports/concordat.ts'
import type { Side } from './program.ts'

/** What the program was told about a statement, or about a transaction of its ORM or driver. */
export interface Reply {
  state: 'pending' | 'done' | 'failed'
}

/** One run of the callback of `transaction()`. */
export interface Attempt {
  /** Whether the program did something for which Concordat may abort it. */
  mayAbort: boolean
  /** Whether a nested transaction has rolled back while a read or a `send()` may have run inside it. Concordat may refuse that. */
  mayUndoGuest?: boolean
  /** Why Concordat must abort it, even if the program caught the error. */
  mustAbort: string | undefined
  /** The databases in which it did something that Concordat can notice only afterwards. */
  readonly lateEscapes: Map<Side, 'opaque' | 'trigger'>
  /** What `outcome()` said about it afterwards, if the program asked. */
  answer?: TransactionOutcome
}

/** The insert of one row or message, whose id is unique in the round. */
export interface Write {
  readonly id: number
  readonly side: Side
  readonly reply: Reply
  /** Undefined for a write that is meant to be independent of `transaction()`. A premade one belongs to the last attempt that awaits it. */
  attempt: Attempt | undefined
  /** The application's own transactions, savepoints and methods around it. */
  readonly scopes: readonly Reply[]
  /** Whether a trigger makes it, in a table that cannot roll back. */
  readonly isTriggered: boolean
}

/** What one program did and was told. */
export interface Trace {
  readonly writes: Write[]
  readonly attempts: Attempt[]
  /** Every error that an operation threw, caught or not. */
  readonly errors: unknown[]
  /** The expectations of a scenario that were not met. */
  readonly unmet: { readonly check: 'wrong-answer' | 'missing-warning'; readonly what: string }[]
  /** How `transaction()` ended, or the body of a request. */
  end: { readonly kind: 'pending' | 'returned' } | { readonly kind: 'threw'; readonly error: unknown }
  /** Whether all of its calls have ended, including those that it did not await. */
  isFinished: boolean
}

/** An error that a program throws on purpose. */
export class PlannedError extends Error {
  readonly retryable: boolean

  constructor(retryable = false) {
    super('the program changed its mind')
    this.retryable = retryable
  }
}

type Thrown = Error & Readonly<Record<string, unknown>>

/** An error and those that it wraps. */
export function causesOf(error: unknown): Thrown[] {
  const chain: Thrown[] = []
  for (let next = error as Thrown; next instanceof Object && !chain.includes(next);) {
    chain.push(next)
    next = (next.cause ?? next.original ?? next.driverError) as Thrown
  }
  return chain
}

export function isDuplicate(error: unknown): boolean {
  const isRawDuplicate = ({ code, message }: Thrown): boolean => code === 'P2010' && message.includes('Code: `1062`')
  const chain = causesOf(error)
  return (
    chain.some(isRawDuplicate) ||
    chain.some(({ code }) => code === '23505' || code === 'ER_DUP_ENTRY' || code === 'P2002' || code === 11_000)
  )
}

export function isRefusal(error: unknown): boolean {
  return causesOf(error).some(({ code }) => code === 'BRANCH_STATEMENT_REFUSED' || code === 'UNSAFE_CALL')
}

export function describeError(error: unknown): string {
  const parts = causesOf(error).map(({ code, name, message }) => `${code ?? name}: ${message}`.slice(0, 240))
  return parts.join(' <- ').replace(/\s+/g, ' ') || String(error)
}

export function permitAbort({ attempt }: { readonly attempt?: Attempt | undefined }): void {
  if (attempt !== undefined) attempt.mayAbort = true
}

/** Makes a call, and records in its `Reply` how it ends. */
export async function replied(call: (reply: Reply) => PromiseLike<unknown>): Promise<void> {
  const reply: Reply = { state: 'pending' }
  try {
    await call(reply)
    reply.state = 'done'
  } catch (error) {
    reply.state = 'failed'
    throw error
  }
}
