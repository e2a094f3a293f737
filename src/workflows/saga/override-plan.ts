import { SagaOverrideError } from './errors.ts'
import type { SagaRow, StepRow } from './journal/saga-rows.ts'
import { confirmationOf, isDueAfterReturn, mustBeUndone } from './receipts.ts'

/** What a person decides about one step of a stuck saga. */
export type Override =
  /** It is neither compensated nor confirmed: the person has dealt with it. */
  | { readonly action: 'skip'; readonly step: string }
  /** It has this result, as JSON: its compensation or confirmation gets it. */
  | { readonly action: 'answer'; readonly step: string; readonly result: string }

/** Who decided it, and why. */
export interface OverrideAuthor {
  readonly by: string
  readonly reason: string
}

export interface PlannedOverride {
  /** The step's receipt afterwards. */
  readonly after: StepRow
  /** What it does, for people. */
  readonly effect: string
}

/**
 * What an override would do. Pure.
 *
 * @throws SagaOverrideError when the saga is not stuck, or the step is none of those that it is stuck with
 */
export function planOverride(
  saga: Pick<SagaRow, 'name' | 'id' | 'state' | 'hasReturned'> & { readonly hasDiverged?: boolean },
  steps: readonly StepRow[],
  override: Override,
): PlannedOverride {
  const what = `${saga.name} ${saga.id}`
  if (saga.state !== 'stuck') {
    throw new SagaOverrideError(`${what} is ${saga.state}, and only the steps of a stuck saga can be decided by hand`)
  }
  if (saga.hasDiverged === true) {
    throw new SagaOverrideError(
      `${what} is stuck because its code does not match its steps; deploy code that does, or cancel it`,
    )
  }
  const { hasReturned } = saga
  const open = steps.filter(hasReturned ? isDueAfterReturn : mustBeUndone)
  const answerable = hasReturned
    ? steps.filter(({ step }) => open.some((due) => due.step === confirmationOf(step)))
    : open
  const choice = override.action === 'skip' ? open : answerable
  const row = choice.find(({ step }) => step === override.step)
  if (row === undefined) {
    const names = choice.map(({ step }) => step).join(', ') || 'none'
    const verb = hasReturned ? 'confirmed' : 'compensated'
    throw new SagaOverrideError(`${what} has no step ${override.step} that must still be ${verb}. There is: ${names}`)
  }
  if (override.action === 'answer') {
    const effect = `the ${hasReturned ? 'confirmation' : 'compensation'} of ${row.step} gets the result ${override.result || 'undefined'}`
    return { after: { ...row, state: 'done', result: override.result }, effect }
  }
  if (row.state === 'due') return { after: { ...row, state: 'done' }, effect: `${row.step} does not run` }
  return { after: { ...row, hasUndo: false }, effect: `${row.step} is not compensated, and what it did stays` }
}
