import { ConcordatError, InvalidOptionsError } from '../../base/index.ts'
import { UNREPORTED_WORK } from '../../client/index.ts'

/**
 * A permanent failure: the seat is taken, the card was declined. Throw it in a step. The saga then compensates, unless
 * its function catches the error. Any other error counts as transient, and the step is retried.
 *
 * @example
 * import { Refused } from 'concordat/saga'
 *
 * async function takeSeat(seat: number, guest: string): Promise<void> {
 *   const { rowCount } = await flights.query('insert into seats values ($1, $2) on conflict do nothing', [seat, guest])
 *   if (rowCount === 0) throw new Refused(`seat ${seat} is taken`)
 * }
 */
export class Refused extends ConcordatError {
  readonly code = 'SAGA_REFUSED'

  /** A refusal that is restored from the journal is an instance of the subclass that was thrown, even without its prototype. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    // biome-ignore lint/complexity/noThisInStatic: `this` is the subclass on the right of `instanceof`
    return isInstanceOf(this, value as object)
  }
}

/** Answers `instanceof` for each restored refusal. */
export const restoredRefusals = new WeakMap<object, (asked: typeof Refused) => boolean>()

function isInstanceOf(asked: typeof Refused, value: object): boolean {
  return Object.prototype.isPrototypeOf.call(asked.prototype, value) || restoredRefusals.get(value)?.(asked) === true
}

/** The saga failed permanently, and everything that it did is compensated. `cause` is the refusal. */
export class SagaCompensatedError extends ConcordatError {
  readonly code = 'SAGA_COMPENSATED'
}

/**
 * The saga is still in progress after the caller's `waitMs`. Call `run` again with the same id to wait for the result.
 */
export class SagaPendingError extends ConcordatError {
  readonly code = 'SAGA_PENDING'
  override readonly retryable = true
}

/** The saga needs an operator: a compensation failed repeatedly, or new code lacks a step that must be compensated. */
export class SagaStuckError extends ConcordatError {
  readonly code = 'SAGA_STUCK'
}

/** A saga with this id was begun with a different input. Nothing was changed. */
export class SagaOtherInputError extends ConcordatError {
  readonly code = 'SAGA_OTHER_INPUT'
}

/** A name, an id or a value can't be stored: it is too long, or JSON would lose a part of it. Nothing was committed. */
export class SagaValueError extends ConcordatError {
  readonly code = 'SAGA_VALUE'
}

/** Two concurrent steps of a saga have the same name. Their results would be indistinguishable after a crash. */
export class SagaStepTwiceError extends ConcordatError {
  readonly code = 'SAGA_STEP_TWICE'
}

/** A step can't be overridden: its saga is not stuck, or is not stuck on that step. Nothing was changed. */
export class SagaOverrideError extends ConcordatError {
  readonly code = 'SAGA_OVERRIDE'
}

/**
 * A module can't be checked: it fails to load, defines no sagas, or begins sagas while loading. Nothing was changed.
 */
export class SagaCheckError extends ConcordatError {
  readonly code = 'SAGA_CHECK'
}

/** A step, a call or a wait began inside a step. Nothing was done. */
export class SagaNestedError extends ConcordatError {
  readonly code = 'SAGA_NESTED'

  constructor(call: string) {
    super(`${call} was called within a step; call it before or after the step`)
  }
}

/** The saga tables are missing, have a different version or owner, or are not fully accessible to this user. Nothing was changed. */
export class SagaTablesError extends ConcordatError {
  readonly code = 'SAGA_TABLES'
}

/** `define` was called twice with one name. */
export class SagaDefinedError extends InvalidOptionsError {
  override readonly name = InvalidOptionsError.name

  constructor(saga: string) {
    super('name', 'unique', saga)
    this.message = `A saga named ${JSON.stringify(saga)} is already defined. Give each saga its own name, or pass { replace: true } if a hot reload runs define() again`
  }
}

/**
 * A conditional write matched no row: the saga's epoch has changed, or the step already has a receipt. Internal to this
 * module.
 */
export class NotWritten extends Error {}

/** A call has succeeded, but its result can't be stored. Internal to this module. */
export class UnstoredResult extends Error {}

/** A step's transaction has failed with `cause`, after a call had succeeded without a report. Internal to this module. */
export class UnreportedCall extends Error {
  constructor(cause: unknown) {
    super(`a call has succeeded without a report, so ${UNREPORTED_WORK}`, { cause })
  }
}
