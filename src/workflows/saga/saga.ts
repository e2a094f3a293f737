import type { Transaction } from '../../client/index.ts'
import type { Stored } from './json-values.ts'

/** Limits of a step. Default: it is tried until it succeeds or the answer is no. */
export interface StepLimits {
  /** After this many attempts the step counts as refused. Attempts that a crash ended count too. */
  readonly attempts?: number
  /** The time for one attempt, in ms. Default 30,000. */
  readonly timeoutMs?: number
}

export interface StepOptions<T> extends StepLimits {
  /** Undoes the step when the saga compensates. Runs in a transaction, and takes effect exactly once. */
  readonly compensate?: (result: Stored<T>, tx: Transaction) => unknown
}

/** What a call outside of transactions gets. */
export interface CallContext {
  /** The same for each attempt, and valid in an HTTP header. Send it as the idempotency key. */
  readonly key: string
  /** Fires when the attempt's time is over. */
  readonly signal: AbortSignal
}

/** What the compensation of a call gets. `key` is the key of the call. */
export interface CompensationContext extends CallContext {
  /** The idempotency key for the compensation itself. */
  readonly compensationKey: string
}

export interface CallOptions<T> extends StepLimits {
  /** Undoes the call when the saga compensates. Without a result it is unknown whether the call happened. May run more than once. */
  readonly compensate?: (result: Stored<T> | undefined, context: CompensationContext) => unknown
}

/** A reservation that outlives its transaction. Each part runs in a transaction, and takes effect exactly once. */
export interface Reservation<T> {
  /** Reserves, and commits at once. */
  readonly try: (tx: Transaction) => Promise<T> | T
  /** Makes the reservation final, once the saga has returned. */
  readonly confirm: (result: Stored<T>, tx: Transaction) => unknown
  /** Gives the reservation back when the saga compensates. */
  readonly cancel: (result: Stored<T>, tx: Transaction) => unknown
}

export interface EventOptions {
  /** How long to wait, in ms. After that, the wait fails with a refusal. Default: for ever. */
  readonly withinMs?: number
}

/** How the code differs from the code that began sagas which are still open. */
export interface CodeChanges {
  /** The new name of each renamed step, by its old name. The step keeps its result and its key. */
  readonly renamed?: Readonly<Record<string, string>>
  /** Steps that the code no longer has. They are neither compensated nor confirmed. */
  readonly removed?: readonly string[]
  /** New steps or events before finished steps. Needed only if the path to those depends on the result of a new one. */
  readonly added?: readonly string[]
}

export type ErrorClass = abstract new (...args: never[]) => Error

export interface SagaOptions extends CodeChanges {
  /** A whole number from 1 that grows with the code. A process never runs a saga that code of a higher version has begun or continued. */
  readonly version?: number
  /** Classes that the `cause` of a refusal keeps, for `instanceof`. Subclasses of `Refused` need not be listed. */
  readonly errors?: readonly ErrorClass[]
  /** Replaces an earlier definition with this name, as hot reloading needs. Running sagas keep the old code until they wait. */
  readonly replace?: boolean
  /**
   * How long the saga may run, in ms. After that it compensates: its function gets a `Refused` at its next step. Compensations and
   * confirmations have no deadline.
   */
  readonly deadlineMs?: number
}

/**
 * The running saga, as its function gets it.
 *
 * After a crash the function runs again from its beginning, perhaps in another process. Finished steps then return their stored results
 * without running. So the code between the steps must take the same way again, and everything with an effect belongs in a step.
 */
export interface Saga {
  readonly id: string
  /** When the saga began. The same in every run of the function. */
  readonly begunAt: Date

  /**
   * Runs `work` in a transaction, exactly once: its receipt is committed together with it. Plain calls of your databases join the
   * transaction, as in `concordat.transaction()`.
   *
   * @param name tells the step from the others, also in later versions of the code
   * @throws Refused when the answer is no
   */
  step<T>(name: string, work: (tx: Transaction) => Promise<T> | T, options?: StepOptions<T>): Promise<Stored<T>>

  /**
   * Runs `work` at least once. For everything outside of your databases: payments, mails, the services of others.
   *
   * @throws Refused when the answer is no
   */
  call<T>(name: string, work: (context: CallContext) => Promise<T> | T, options?: CallOptions<T>): Promise<Stored<T>>

  /**
   * Reserves something now. The reservation is confirmed when the saga has returned, or cancelled when it compensates.
   *
   * @throws Refused when the answer to `try` is no
   */
  tcc<T>(name: string, reservation: Reservation<T>, limits?: StepLimits): Promise<Stored<T>>

  /**
   * Waits until the application calls `tell(id, name, data)`, and returns the data. Meanwhile the saga is a row in the database, and in no process.
   * An event happens once: asked again, the same name has the same data.
   *
   * @throws Refused when no answer came within `withinMs`
   */
  event<T>(name: string, options?: EventOptions): Promise<Stored<T>>

  /**
   * Waits as `event` does, for a time. @param name tells pauses at the same time from each other
   */
  sleep(ms: number, name?: string): Promise<void>
}

/** A saga's code. */
export type SagaFunction<Input, Result> = (saga: Saga, input: Stored<Input>) => Promise<Result> | Result

/** A saga's code, as `define` was given it. */
export interface SagaCode {
  readonly run: SagaFunction<unknown, unknown>
  readonly options: SagaOptions
}
