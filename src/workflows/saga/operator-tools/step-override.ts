import { InvalidOptionsError } from '../../../base/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { SagaOverrideError } from '../errors.ts'
import type { SagaJournal } from '../journal/saga-journal.ts'
import type { SagaRow, StepRow } from '../journal/saga-rows.ts'
import { confirmationOf, isDueAfterReturn, mustBeUndone } from '../replay/receipts.ts'

/** An operator's override of one step of a stuck saga. */
export type StepOverride =
  /** Neither compensate nor confirm the step: the operator has handled it manually. */
  | { readonly action: 'skip'; readonly step: string }
  /** Set the step's result, as JSON. Its compensation or confirmation receives that result. */
  | { readonly action: 'answer'; readonly step: string; readonly result: string }

/** Who made an override, and why. */
export interface OverrideAuthor {
  readonly by: string
  readonly reason: string
}

export interface PlannedOverride {
  /** The step's receipt after the override. */
  readonly after: StepRow
  /** A human-readable description of the effect. */
  readonly effect: string
}

/**
 * Computes the effect of an override. Pure.
 *
 * @throws SagaOverrideError if the saga is not stuck, or the step has no pending compensation or confirmation
 */
export function planOverride(
  saga: Pick<SagaRow, 'name' | 'id' | 'state' | 'hasReturned'> & { readonly hasDiverged?: boolean },
  steps: readonly StepRow[],
  override: StepOverride,
): PlannedOverride {
  const what = `${saga.name} ${saga.id}`
  if (saga.state !== 'stuck') {
    throw new SagaOverrideError(`${what} is ${saga.state}, and only the steps of a stuck saga can be overridden`)
  }
  const choice = overridableSteps(saga, steps)[override.action]
  const row = choice.find(({ step }) => step === override.step)
  if (saga.hasDiverged === true && row === undefined) {
    throw new SagaOverrideError(
      `${what} is not stuck in a compensation or confirmation, so only an unfinished call can be answered; fix the problem that it reports, or cancel it`,
    )
  }
  const { hasReturned } = saga
  if (row === undefined) {
    const names = choice.map(({ step }) => step).join(', ') || 'none'
    const verb = hasReturned ? 'confirmed' : 'compensated'
    throw new SagaOverrideError(`${what} has no step ${override.step} that must still be ${verb}. There is: ${names}`)
  }
  if (override.action === 'answer') {
    const receiver = saga.hasDiverged ? 'caller' : hasReturned ? 'confirmation' : 'compensation'
    const effect = `the ${receiver} of ${row.step} gets the result ${override.result || 'undefined'}`
    return { after: { ...row, state: 'done', result: override.result }, effect }
  }
  if (row.state === 'due') return { after: { ...row, state: 'done' }, effect: `${row.step} does not run` }
  return { after: { ...row, hasUndo: false }, effect: `${row.step} is not compensated, and its effects remain` }
}

/** The steps of a stuck saga to which each override applies. */
export function overridableSteps(
  { hasReturned, hasDiverged }: Pick<SagaRow, 'hasReturned'> & { readonly hasDiverged?: boolean },
  steps: readonly StepRow[],
): Readonly<Record<StepOverride['action'], readonly StepRow[]>> {
  if (hasDiverged) return { skip: [], answer: steps.filter(({ state }) => state === 'begun') }
  const skip = steps.filter(hasReturned ? isDueAfterReturn : mustBeUndone)
  const answer = hasReturned ? steps.filter(({ step }) => skip.some((due) => due.step === confirmationOf(step))) : skip
  return { skip, answer }
}

/** Reads a saga and plans an override. @throws SagaOverrideError */
export async function previewOverride(
  journal: SagaJournal,
  send: Send,
  name: string,
  id: string,
  override: StepOverride,
): Promise<PlannedOverride> {
  const row = await journal.find(send, name, id)
  if (row === undefined) throw new SagaOverrideError(`there is no saga ${name} ${id}`)
  return planOverride(row, await journal.steps(send, row), override)
}

/** Applies an override, records its author and resumes the saga, all in one transaction. @throws SagaOverrideError */
export async function applyOverride(
  journal: SagaJournal,
  name: string,
  id: string,
  override: StepOverride,
  author: OverrideAuthor,
): Promise<PlannedOverride> {
  for (const key of ['by', 'reason'] as const) {
    const text: unknown = author?.[key]
    if (typeof text !== 'string' || text.trim() === '') throw new InvalidOptionsError(key, 'a string', text)
  }
  return journal.runOnce(async (send) => {
    await journal.operations.lock(send, name, id)
    const planned = await previewOverride(journal, send, name, id, override)
    await journal.operations.replaceStep(send, name, id, planned.after)
    await journal.overrides.add(send, name, id, { step: override.step, action: override.action, ...author })
    await journal.operations.retry(send, name, id)
    return planned
  })
}
