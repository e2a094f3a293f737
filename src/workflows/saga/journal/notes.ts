import { createHash } from 'node:crypto'
import { parseTxid, txidTimeMs } from '../../../base/index.ts'
import type { EventRow } from './saga-rows.ts'

// Notes are rows of the event table that hold metadata about a saga. Their names begin with ##, unlike those of events
// and sleeps, so older releases ignore them and the tables need no migration.

/** `due_ms` holds the highest version of the code that has run the saga. */
export const VERSION_NOTE = '##version'
/**
 * Holds the random part of the keys of the saga's calls. 0.5.0 wrote it without data, and only if the saga's name or id is not valid in an
 * HTTP header.
 */
export const KEYS_NOTE = '##keys'
/**
 * Followed by the txid of a transaction that wrote to the saga and had other branches, which may commit later. `due_ms`
 * holds the txid's timestamp.
 */
const COMMIT_NOTE = '##commit:'

/**
 * Followed by a sequence number. Holds the names of steps and events, in the order in which the function received their
 * results, and the requests with which it reacted to them.
 */
const ORDER_NOTE = '##order:'

export interface Note {
  readonly note: string
  readonly data?: string
  readonly number?: number
}

/** The class of an error: see error-classes.ts. */
export interface StoredClass {
  /** The names of its class and superclasses. */
  readonly classes: readonly string[]
  /** For each class in the option `errors`, whether the error is an instance. */
  readonly listed?: readonly boolean[] | undefined
  /** The unique ids that one process has given to the saga's definition, and to the classes. */
  readonly ids?: readonly string[] | undefined
}

/** An error, reduced to what JSON can store. */
export interface StoredError extends StoredClass {
  readonly name: string
  readonly message: string
  readonly fields: Readonly<Record<string, unknown>>
  readonly cause?: StoredError | undefined
}

/** The step name under which the refusal thrown by the function itself is stored. */
export const FUNCTION = ''

/** Metadata of a step for which its receipt has no column. */
export interface StepNote {
  readonly step: string
  /** How many attempts have started. Only counted for a step with the option `attempts`. */
  readonly attempts?: number
  /** How many attempts to compensate or confirm it have started. */
  readonly followUps?: number
  /** The idempotency key of a call, unless it is the plain one. */
  readonly key?: string
  /** In the note of the function: why the saga compensates. */
  readonly reason?: string
  readonly refusal?: { readonly message: string; readonly cause?: StoredError | undefined }
}

/** The row that reading this note from the journal would return. */
export function rowOf({ note, data = '', number }: Note): EventRow {
  return { event: note, state: 'note', data, dueMs: number }
}

export function isNote(event: string): boolean {
  return event.startsWith('##')
}

/** Hashed, because a step's name may already be as long as the column allows. */
function stepNoteName(step: string): string {
  return `##step:${createHash('sha256').update(step).digest('base64url')}`
}

/** The note of a step among the rows of its saga. */
export function stepNoteIn(rows: ReadonlyMap<string, EventRow>, step: string): StepNote {
  const row = rows.size === 0 ? undefined : rows.get(stepNoteName(step))
  return row === undefined ? { step } : (JSON.parse(row.data) as StepNote)
}

export function stepNote(note: StepNote): Note {
  return { note: stepNoteName(note.step), data: JSON.stringify(note) }
}

/** The function made `request` after it had received `result`, and before any later one. Null revokes an earlier entry. */
export type Reaction = readonly [request: string, result: string | null]

interface OrderPart {
  /** The position from which `names` replace those of earlier notes. */
  readonly from: number
  readonly names: readonly string[]
  readonly reactions?: readonly Reaction[]
}

export function orderNote(number: number, part: OrderPart): Note {
  return { note: ORDER_NOTE + number, data: JSON.stringify(part), number }
}

/** The result order recorded by the order notes among `rows`, and the number of those notes. */
export function orderOf(rows: Iterable<EventRow>): Required<Omit<OrderPart, 'from'>> & { readonly notes: number } {
  const notes = [...rows].filter(({ event }) => event.startsWith(ORDER_NOTE)).sort((a, b) => a.dueMs! - b.dueMs!)
  const order: string[] = []
  const parts = notes.map(({ data }) => JSON.parse(data) as OrderPart)
  for (const { from, names } of parts) {
    order.splice(from)
    for (const name of names) order.push(name)
  }
  return { names: order, reactions: parts.flatMap(({ reactions = [] }) => reactions), notes: notes.length }
}

export function commitNote(txid: string): Note {
  return { note: COMMIT_NOTE + txid, number: txidTimeMs(parseTxid(txid)) }
}

/** The txid of a commit note; undefined for any other row. */
export function txidOf(event: string): string | undefined {
  return event.startsWith(COMMIT_NOTE) ? event.slice(COMMIT_NOTE.length) : undefined
}
