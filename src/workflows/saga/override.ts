import { InvalidOptionsError } from '../../base/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import { SagaOverrideError } from './errors.ts'
import type { SagaJournal } from './journal/saga-journal.ts'
import {
  type OverrideAuthor,
  type PlannedOverride,
  planOverride,
  type StepOverride,
} from './operator-tools/step-override.ts'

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
export async function override(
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
