import type { Send } from '../../../databases/sql/index.ts'
import { CodeRegistry, type StrandedSagas } from '../journal/code-registry.ts'
import { stepNoteIn } from '../journal/notes.ts'
import { type OverrideRow, OverrideTable } from '../journal/override-table.ts'
import {
  type EventRow,
  eventOf,
  type SagaRow,
  type StepRow,
  type StepState,
  sagaColumns,
  sagaOf,
  stepOf,
} from '../journal/saga-rows.ts'
import { type SagaTables, unlessMissing, WAKE } from '../journal/tables.ts'
import { isValue } from '../json-values.ts'
import { isDueAfterReturn, mustBeUndone } from '../replay/receipts.ts'
import { overridableSteps } from './step-override.ts'

/** An input, a result or an event's data, as the journal stores it. */
export interface StoredValue {
  readonly json: string
  /** Only the beginning was read. */
  readonly isCut: boolean
}

export interface StepDetails {
  readonly step: string
  readonly state: StepState
  readonly result: StoredValue | undefined
  /** Why it failed permanently. */
  readonly refusal: string | undefined
  /** Counted only for a step with the option `attempts`. */
  readonly attempts: number | undefined
  /** The attempts to compensate or confirm it. The first one is not always counted. */
  readonly followUps: number | undefined
  /** It must still be compensated or confirmed before the saga can end. */
  readonly isPending: boolean
  readonly maySkip: boolean
  readonly mayAnswer: boolean
}

export interface EventDetails extends Omit<EventRow, 'data'> {
  readonly data: StoredValue | undefined
}

/** One saga for display, with a bounded size. */
export interface SagaDetails
  extends Pick<SagaRow, 'name' | 'id' | 'state' | 'problem' | 'begunMs' | 'hasReturned' | 'hasDiverged'> {
  readonly changedMs: number
  readonly input: StoredValue | undefined
  readonly result: StoredValue | undefined
  /** It can be cancelled, and can receive events. */
  readonly isGoingForward: boolean
  /** Defined if it is due, and no running process can continue it. */
  readonly stranded: StrandedSagas | undefined
  /** The lowest version of the code that may continue it, while it waits for a process. Otherwise 0. */
  readonly awaitedVersion: number
  /** In the order in which they began. */
  readonly steps: readonly StepDetails[]
  /** The number of earlier steps that were not read. */
  readonly stepsOmitted: number
  readonly events: readonly EventDetails[]
  readonly hasMoreEvents: boolean
  readonly overrides: readonly OverrideRow[]
}

/** More than the longest reason of a refusal, so a value that is cut off is never one. */
const CHARACTERS_MAX = 8_000
const ROWS_MAX = 200

/** Returns undefined if no saga has this id. */
export async function readSagaDetails(
  send: Send,
  tables: SagaTables,
  name: string,
  id: string,
): Promise<SagaDetails | undefined> {
  const own = 'WHERE name = ? AND id = ?'
  const rowsOf = async (text: string) => (await send(text, name, id)).rows
  const [found] = await rowsOf(`SELECT ${sagaColumns(tables.now)}, s.changed_ms FROM ${tables.saga} s ${own}`)
  if (found === undefined) return undefined
  const saga = sagaOf(found)
  const [stepRows, [counted], eventRows, noteRows, overrides] = [
    await rowsOf(`SELECT step, place, state, has_undo, LEFT(result, ${CHARACTERS_MAX + 1}) FROM ${tables.step} ${own}
      ORDER BY place DESC, step DESC LIMIT ${ROWS_MAX}`),
    await rowsOf(`SELECT count(*) FROM ${tables.step} ${own}`),
    await unlessMissing(
      rowsOf(`SELECT event, state, LEFT(data, ${CHARACTERS_MAX + 1}), due_ms FROM ${tables.event} ${own}
        AND state <> 'note' AND event <> '${WAKE}' ORDER BY state, event LIMIT ${ROWS_MAX + 1}`),
    ),
    await unlessMissing(
      rowsOf(
        `SELECT event, state, data, due_ms FROM ${tables.event} ${own} AND event LIKE '##step:%' LIMIT ${10 * ROWS_MAX}`,
      ),
    ),
    await unlessMissing(new OverrideTable(tables).of(send, name, id)),
  ]
  const notes = new Map(noteRows.map(eventOf).map((row) => [row.event, row]))
  const events = eventRows.map(eventOf)
  const { state, problem, begunMs, hasReturned, hasDiverged } = saga
  return {
    ...{ name: saga.name, id: saga.id, state, problem, begunMs, hasReturned, hasDiverged },
    changedMs: Number(found.at(-1)),
    input: storedValue(saga.input),
    result: storedValue(saga.result),
    isGoingForward:
      hasDiverged || ((state === 'running' || state === 'waiting') && problem === undefined && !hasReturned),
    stranded: (await new CodeRegistry(tables).stranded(send, saga))[0],
    awaitedVersion: await new CodeRegistry(tables).awaitedVersion(send, name, id),
    steps: describeSteps(saga, stepRows.map(stepOf).reverse(), notes),
    stepsOmitted: Math.max(0, Number(counted![0]) - ROWS_MAX),
    events: events
      .slice(0, ROWS_MAX)
      .map((row) => ({ ...row, data: row.state === 'told' ? storedValue(row.data) : undefined })),
    hasMoreEvents: events.length > ROWS_MAX,
    overrides,
  }
}

function describeSteps(
  saga: SagaRow,
  rows: readonly StepRow[],
  notes: ReadonlyMap<string, EventRow>,
): readonly StepDetails[] {
  const { state, hasReturned, hasDiverged, problem } = saga
  const isEnding = state !== 'done' && state !== 'compensated' && !hasDiverged && (hasReturned || problem !== undefined)
  const allowed = state === 'stuck' ? overridableSteps(saga, rows) : { skip: [], answer: [] }
  return rows.map((row) => {
    const { attempts, followUps } = stepNoteIn(notes, row.step)
    const isRefusal = row.state === 'refused' || row.state === 'gaveUp' || (!isCut(row.result) && !isValue(row.result))
    return {
      step: row.step,
      state: row.state,
      result: isRefusal ? undefined : storedValue(row.result),
      refusal: isRefusal ? row.result : undefined,
      attempts,
      followUps: followUps || undefined,
      isPending: isEnding && (hasReturned ? isDueAfterReturn : mustBeUndone)(row),
      maySkip: allowed.skip.includes(row),
      mayAnswer: allowed.answer.includes(row),
    }
  })
}

/** The database counts code points, so a string that it has cut is at least this long here too. */
function isCut(text: string): boolean {
  return text.length > CHARACTERS_MAX
}

function storedValue(json: string): StoredValue | undefined {
  return json === '' ? undefined : { json: json.slice(0, CHARACTERS_MAX), isCut: isCut(json) }
}
