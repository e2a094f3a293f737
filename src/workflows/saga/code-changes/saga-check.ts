import type { Clock } from '../../../base/index.ts'
import { VERSION_NOTE } from '../journal/notes.ts'
import type { SagaJournal } from '../journal/saga-journal.ts'
import type { SagaRow } from '../journal/saga-rows.ts'
import { unlessMissing } from '../journal/tables.ts'
import type { SagaCode } from '../saga.ts'
import { dryRun } from './dry-run.ts'

export interface StoppingSaga {
  readonly name: string
  readonly id: string
  /** Why the saga would become stuck. */
  readonly problem: string
}

/** The result of checking code against the unfinished sagas. */
export interface SagaCheck {
  /** The number of sagas checked. */
  readonly checked: number
  readonly stopping: readonly StoppingSaga[]
  /** The names of unfinished sagas that this code does not define. */
  readonly unknown: readonly string[]
}

interface CheckParts {
  readonly journal: SagaJournal
  readonly clock: Clock
  readonly codeOf: (name: string) => SagaCode | undefined
}

/** Dry-runs the code against the history of every unfinished saga. Has no side effects. */
export async function checkSagas({ journal, clock, codeOf }: CheckParts): Promise<SagaCheck> {
  const stopping: StoppingSaga[] = []
  const unknown = new Set<string>()
  let checked = 0
  const check = async (row: SagaRow): Promise<void> => {
    const { name, id } = row
    const code = codeOf(name)
    if (code === undefined) return void unknown.add(name)
    checked += 1
    const steps = await journal.steps(journal.plainly, row)
    const events = await unlessMissing(journal.events.all(journal.plainly, name, id))
    const version = events.find(({ event }) => event === VERSION_NOTE)?.dueMs ?? 0
    const problem =
      version > (code.options.version ?? 0)
        ? `it needs version ${version}, and this code has ${code.options.version ?? 'none'}`
        : await dryRun(clock, { row, steps, events }, code)
    if (problem !== undefined) stopping.push({ name, id, problem })
  }
  await journal.assertVisible(journal.plainly)
  for (let last = { name: '', id: '' }; ;) {
    const rows = await unlessMissing(journal.operations.unfinished(journal.plainly, last))
    if (rows.length === 0) return { checked, stopping, unknown: [...unknown] }
    await Promise.all(rows.map(check))
    last = rows.at(-1)!
  }
}
