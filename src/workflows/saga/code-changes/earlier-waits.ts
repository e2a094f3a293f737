import type { EventRow } from '../journal/saga-rows.ts'
import { nameInCode } from '../replay/stored-results.ts'
import type { CodeChanges } from '../saga.ts'

const isSleep = (event: string): boolean => event.startsWith('#')

/** Describes the request for a new event or sleep, for messages. */
export function asksForNew(event: string): string {
  return `asks for the new ${isSleep(event) ? 'sleep' : 'event'} ${nameInCode(event)}`
}

/**
 * S13: the events and sleeps that earlier runs of a saga have left pending, or that have timed out. A new one that
 * replaces one of them would make the saga wait again, possibly forever. Real runs and dry runs share this rule. Pure.
 */
export class EarlierWaits {
  readonly #rows: readonly EventRow[]
  readonly #changes: CodeChanges
  readonly #asked: { has(event: string): boolean }

  /** @param asked the stored names that this run has requested; it grows during the run */
  constructor(rows: readonly EventRow[], changes: CodeChanges, asked: { has(event: string): boolean }) {
    this.#rows = rows
    this.#changes = changes
    this.#asked = asked
  }

  /** The stored names of those that this run has not requested, and that are not declared as renamed or removed. */
  get unasked(): readonly string[] {
    const { renamed = {}, removed = [] } = this.#changes
    return this.#rows
      .filter(({ event, state }) => (state === 'awaited' || state === 'late') && !this.#asked.has(event))
      .map(({ event }) => event)
      .filter((event) => !Object.hasOwn(renamed, nameInCode(event)) && !removed.includes(nameInCode(event)))
  }

  /** Whether an event or a sleep has no row, and is not declared as added. */
  isNew(event: string): boolean {
    return !this.#rows.some((row) => row.event === event) && this.#changes.added?.includes(nameInCode(event)) !== true
  }

  /** The names in the code that a new event or sleep may be replacing. The saga may wait for it once there are none. */
  replacedBy(event: string): readonly string[] {
    return this.unasked.filter((each) => isSleep(each) === isSleep(event)).map(nameInCode)
  }
}
