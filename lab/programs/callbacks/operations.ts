// The operations in which Concordat calls the application back: NestJS methods, hooks, saga steps, `once()` and `publish`.
import type { Propagation } from '../../../src/exports/nestjs.ts'
import type { Body, Hazard, Side } from '../program.ts'

/** These have no transaction around them. */
export const REQUEST_HAZARDS = ['beginning', 'step', 'publish'] as const
export const CALLBACK_HAZARDS = ['propagation', 'late-method', 'resave', 'lazy', 'hook', ...REQUEST_HAZARDS] as const
export type CallbackHazard = (typeof CALLBACK_HAZARDS)[number]

export const isCallbackHazard = (hazard: Hazard): hazard is CallbackHazard =>
  CALLBACK_HAZARDS.some((each) => each === hazard)
export const isRequestHazard = (hazard: Hazard | undefined): hazard is (typeof REQUEST_HAZARDS)[number] =>
  REQUEST_HAZARDS.some((each) => each === hazard)

/** The lazy results whose work can't have started. */
export const COLD_FORMS = ['observable', 'generator'] as const
/** A `subject` has operators. A `promised` result is that of an `async` callback. */
export const LAZY_FORMS = [...COLD_FORMS, 'subject', 'promised-observable', 'promised-generator'] as const
export type LazyForm = (typeof LAZY_FORMS)[number]

export const JOINING: readonly Propagation[] = ['required', 'supports', 'mandatory']
export const BEGINNING: readonly Propagation[] = ['required', 'requiresNew', 'nested']
/** These leave their caller's transaction, and so need other connections. */
export const INDEPENDENT: readonly Propagation[] = ['requiresNew', 'notSupported']

/** A method with `@GlobalTransaction()` or with `@Transactional()` of nestjs-cls, or a function that calls `transaction()`. */
export interface Method {
  readonly by: 'decorator' | 'cls' | 'transaction'
  readonly propagation: Propagation
}

/** The caller catches the method's planned error. If the method is `lazy`, the caller consumes its result, which runs the body. */
export interface Call extends Method {
  readonly kind: 'call'
  readonly end: 'return' | 'throw'
  readonly lazy?: LazyForm
  readonly body: Body
}

/** A method that is between two writes when the callback returns, or that is called after a failure or during a commit that fails. */
export interface LateCall extends Method {
  readonly kind: 'late-call'
  readonly side: Side
  readonly when: 'unawaited' | 'failed' | 'committing'
}

/** A callback whose write is in a result that nothing consumes. */
export interface Lazy {
  readonly kind: 'lazy'
  readonly side: Side
  readonly returnedBy: 'once' | 'hook' | 'publish'
  readonly form: LazyForm
}

export const MISHAPS = [
  'none',
  'error',
  'escape',
  'unjoined',
  'late-response',
  'lazy-saga',
  'lazy-work',
  'lazy-follow-up',
] as const

/** A saga with one step, after which it returns or compensates. The `mishap` happens only once, as if the code were then fixed. */
export interface Step {
  readonly kind: 'step'
  readonly side: Side
  readonly method: 'step' | 'call' | 'tcc'
  readonly end: 'return' | 'refuse'
  readonly mishap: (typeof MISHAPS)[number]
  readonly form: LazyForm
}

export const HOOK_FORMS = ['beside', 'queued', 'placeholder', 'late'] as const

/**
 * Registers a commit hook that writes, while a savepoint is open that then rolls back. The code runs `beside` the savepoint, has awaited
 * a statement behind which the savepoint was `queued`, or is inside of one whose rollback names it with a `placeholder`.
 * `late` code instead registers a rollback hook, after its attempt has failed.
 */
export interface Hook {
  readonly kind: 'hook'
  readonly side: Side
  readonly form: (typeof HOOK_FORMS)[number]
}

/** Changes an ORM's object, saves it in a nested method that fails, and saves it again. */
export interface Resave {
  readonly kind: 'resave'
  readonly side: Side
}

export type CallbackOperation = Call | LateCall | Lazy | Step | Hook | Resave
