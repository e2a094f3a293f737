import { Refused } from './errors.ts'
import type { StepNote } from './journal/notes.ts'
import type { EventRow, StepRow } from './journal/saga-rows.ts'
import { WAKE } from './journal/tables.ts'
import { fromText, isValue, wellFormed } from './json-values.ts'
import type { Receipts } from './receipts.ts'
import type { CodeChanges, SagaOptions } from './saga.ts'
import { restoreRefusal } from './stored-error.ts'

// What the function gets for a stored row. The first run, each replay and a rehearsal all use these, so they see the same.

/** The result of a step that has a final receipt. @throws Refused */
export function resultOf({ state, result }: StepRow, { refusal }: StepNote, { errors = [] }: SagaOptions): unknown {
  // A compensated call that had no result keeps the reason instead.
  if (state === 'done' || (state === 'undone' && isValue(result))) return fromText(result)
  throw restoreRefusal(refusal ?? { message: result }, errors)
}

/** The data of an event that is over. @throws Refused when it is late */
export function dataOf({ state, data }: EventRow): unknown {
  if (state === 'late') throw new Refused(data)
  return fromText(data)
}

/** The name of a step, an event or a sleep as the code has it, without the marks of its row. */
export function nameInCode(stored: string): string {
  return stored.replace(/^#/, '').replace(/#.*$/, '')
}

/** The row of an event or a sleep: that of its former name, if it was renamed and is over. */
export function storedEvent(event: string, rows: ReadonlyMap<string, EventRow>, { renamed = {} }: CodeChanges): string {
  const name = nameInCode(event)
  const former = Object.keys(renamed).flatMap((old) => (renamed[old] === name ? [event.replace(name, () => old)] : []))
  return [event, ...former].find((each) => (rows.get(each)?.state ?? 'awaited') !== 'awaited') ?? event
}

/** An event's name in the order of answers, where a step may have the same one. No step's name begins with #. */
export function answerName(event: string): string {
  return `##${event}`
}

/** Runs `wait` with the event of a sleep. No caller can tell it, because # is not allowed in names, so it ends by being late. */
export async function asEvent(
  receipts: Receipts,
  sleep: string,
  wait: (event: string) => Promise<unknown>,
): Promise<void> {
  const name = `#${wellFormed(sleep)}`
  const event = receipts.begin(name)
  try {
    await wait(event === WAKE ? `${event}#1` : event)
  } finally {
    receipts.ended(name)
  }
}
