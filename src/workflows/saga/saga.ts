import type { Transaction } from '../../client/index.ts'
import type { Stored } from './json-values.ts'

/** Limits of a step. By default it is retried until it succeeds or fails permanently. */
export interface StepLimits {
  /**
   * After this many attempts the step counts as refused. Attempts interrupted by a crash count too, but not those of a
   * step that fail because the journal or the coordinators are down.
   */
  readonly attempts?: number
  /**
   * The timeout of one attempt, in ms. Default 30,000. It also applies to the compensation of a call. That of a step,
   * and a confirmation, always have the default. With a list in `decideIn`, the default stays below `keepMs`.
   */
  readonly timeoutMs?: number
}

export interface StepOptions<T> extends StepLimits {
  /** Undoes the step when the saga compensates. Runs in a transaction, and takes effect exactly once. */
  readonly compensate?: (result: Stored<T>, tx: Transaction) => unknown
}

/** The argument passed to the work of `call`. */
export interface CallContext {
  /**
   * The same for each attempt, and valid in an HTTP header. Send it as the idempotency key. It has the form
   * `name/id/step`; if that is not printable ASCII of at most 255 characters, it is shortened and ends in a hash. So does
   * a key whose saga or step has a slash in its name, because another call could have the same one.
   */
  readonly key: string
  /** Aborted when the attempt times out. */
  readonly signal: AbortSignal
}

/** The argument passed to the compensation of a call. `key` is the key of the original call. */
export interface CompensationContext extends CallContext {
  /** The idempotency key for the compensation itself. */
  readonly compensationKey: string
}

export interface StepCallOptions<T> extends StepLimits {
  /**
   * Undoes the call when the saga compensates. If `result` is undefined, the call may or may not have taken effect. May
   * run more than once.
   *
   * A call whose first attempt throws a permanent error, such as `Refused`, is not compensated. After any other refusal,
   * the compensation runs before the function receives it. If it fails then, it is repeated at the end of the saga.
   */
  readonly compensate?: (result: Stored<T> | undefined, context: CompensationContext) => unknown
}

/** A try-confirm-cancel (TCC) reservation. Each phase runs in its own transaction, and takes effect exactly once. */
export interface Reservation<T> {
  /** Makes the reservation, and commits immediately. */
  readonly try: (tx: Transaction) => Promise<T> | T
  /** Makes the reservation final, once the saga has returned. */
  readonly confirm: (result: Stored<T>, tx: Transaction) => unknown
  /** Releases the reservation when the saga compensates. */
  readonly cancel: (result: Stored<T>, tx: Transaction) => unknown
}

export interface EventOptions {
  /** How long to wait, in ms. After that, the wait fails with a refusal. Default: forever. */
  readonly timeoutMs?: number
}

/** Declares how the code differs from the code that began the unfinished sagas. */
export interface CodeChanges {
  /** The new name of each renamed step, by its old name. The step keeps its result and its key. */
  readonly renamed?: Readonly<Record<string, string>>
  /** Steps that the code no longer has. They are neither compensated nor confirmed. */
  readonly removed?: readonly string[]
  /**
   * New steps, events or sleeps that a dry run cannot tell from renamed ones: a new event or sleep that precedes a
   * finished step or a wait that has begun, and a new step on whose result the path to a finished step depends.
   */
  readonly added?: readonly string[]
}

export type ErrorClass = abstract new (...args: never[]) => Error

export interface SagaOptions extends CodeChanges {
  /**
   * A positive integer that you increase when the code changes. A process never runs a saga that code of a higher
   * version has begun or continued.
   */
  readonly version?: number
  /**
   * Error classes to restore in the `cause` of a refusal, so that `instanceof` works. Subclasses of `Refused` need not
   * be listed, but only listed classes keep their methods. Under a minifier, list every class that the function tests
   * with `instanceof`, and keep their order.
   *
   * The journal stores an error's name, its message up to 4,096 characters, up to 32 fields of plain data of at most
   * 4 KiB each, and up to four causes. It omits `config`, `request`, `options` and `headers`, which may hold credentials.
   */
  readonly errors?: readonly ErrorClass[]
  /**
   * Replaces an earlier definition with this name, for hot reloading. Running sagas keep the old code until they wait.
   */
  readonly replace?: boolean
  /**
   * How long the saga may run, in ms. After that it compensates: its function gets a `Refused` at its next step.
   * Compensations and confirmations have no deadline.
   */
  readonly deadlineMs?: number
}

/**
 * The running saga, as passed to its function.
 *
 * After a crash the function runs again from the start, possibly in another process. Finished steps then return their
 * stored results without running. So the code between the steps must be deterministic, and every side effect belongs in
 * a step.
 */
export interface Saga {
  readonly id: string
  /** When the saga began. The same in every run of the function. */
  readonly begunAt: Date

  /**
   * Runs `work` in a transaction, exactly once: its receipt is committed together with it. Plain calls of your
   * databases join the transaction, as in `concordat.transaction()`.
   *
   * @param name identifies the step, also across versions of the code
   * @throws Refused if the step fails permanently
   */
  step<T>(name: string, work: (tx: Transaction) => Promise<T> | T, options?: StepOptions<T>): Promise<Stored<T>>

  /**
   * Runs `work` at least once. Use it for effects outside your databases: payments, emails, third-party services.
   *
   * @throws Refused if the call fails permanently
   */
  call<T>(
    name: string,
    work: (context: CallContext) => Promise<T> | T,
    options?: StepCallOptions<T>,
  ): Promise<Stored<T>>

  /**
   * Reserves something now. The reservation is confirmed when the saga has returned, or cancelled when it compensates.
   *
   * @throws Refused if `try` fails permanently
   */
  tcc<T>(name: string, reservation: Reservation<T>, limits?: StepLimits): Promise<Stored<T>>

  /**
   * Waits until the application calls `tell(id, name, data)`, and returns the data. Meanwhile the saga exists only in
   * the database, and occupies no process. An event happens once: requesting the same name again returns the same data.
   *
   * @throws Refused if the event does not arrive within `timeoutMs`
   */
  event<T>(name: string, options?: EventOptions): Promise<Stored<T>>

  /**
   * Waits for `ms` milliseconds, durably like `event`.
   *
   * @param name distinguishes concurrent sleeps
   */
  sleep(ms: number, name?: string): Promise<void>
}

/** A saga's code. */
export type SagaFunction<Input, Result> = (saga: Saga, input: Stored<Input>) => Promise<Result> | Result

/** A saga's function and options, as passed to `define`. */
export interface SagaCode {
  readonly run: SagaFunction<unknown, unknown>
  readonly options: SagaOptions
}
