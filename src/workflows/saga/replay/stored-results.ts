import { Refused } from '../errors.ts'
import type { StepNote } from '../journal/notes.ts'
import type { EventRow, StepRow } from '../journal/saga-rows.ts'
import { WAKE } from '../journal/tables.ts'
import { fromStoredJson, isValue, wellFormed } from '../json-values.ts'
import type { CodeChanges, SagaOptions } from '../saga.ts'
import type { OnDoubt } from './error-classes.ts'
import type { Receipts } from './receipts.ts'
import { restoreRefusal } from './stored-error.ts'

// Converts stored rows into the results that the function receives. First runs, replays and dry runs all use these
// functions, so they see identical values.

/** The result of a step that has a final receipt. @throws Refused */
export function stepResultOf(
  { state, result }: StepRow,
  { refusal }: StepNote,
  options: SagaOptions,
  onDoubt: OnDoubt,
): unknown {
  // A compensated call that had no result stores the reason instead.
  if (state === 'done' || (state === 'undone' && isValue(result))) return fromStoredJson(result)
  throw restoreRefusal(refusal ?? { message: result }, options, onDoubt)
}

/** The data of a resolved event. @throws Refused if it timed out */
export function eventDataOf({ state, data }: EventRow): unknown {
  if (state === 'late') throw new Refused(data)
  return fromStoredJson(data)
}

/** The name of a step, an event or a sleep as written in the code, without the prefix and suffix of its stored name. */
export function nameInCode(stored: string): string {
  return stored.replace(/^#/, '').replace(/#.*$/, '')
}

/** The stored name of an event or a sleep. This is its former name if it was resolved before it was renamed. */
export function storedEvent(event: string, rows: ReadonlyMap<string, EventRow>, { renamed = {} }: CodeChanges): string {
  const name = nameInCode(event)
  const former = Object.keys(renamed).flatMap((old) => (renamed[old] === name ? [event.replace(name, () => old)] : []))
  return [event, ...former].find((each) => (rows.get(each)?.state ?? 'awaited') !== 'awaited') ?? event
}

/**
 * An event's name in the result order, prefixed to distinguish it from a step of the same name. No step's name begins
 * with #.
 */
export function eventOrderName(event: string): string {
  return `##${event}`
}

/** Implements a sleep as an event that always times out. Its name begins with #, which `tell` rejects. */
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
