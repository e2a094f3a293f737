import { createHash } from 'node:crypto'
import { parseTxid, txidTimeMs } from '../../base/index.ts'
import type { EventRow } from './saga-rows.ts'

// Notes are rows of the event table that record facts about a saga. Their names begin with ##, which the name of no event or sleep does,
// so older releases ignore them and the tables need no migration.

/** `due_ms` holds the highest version of the code that has run the saga. */
export const VERSION_NOTE = '##version'
/** The saga's name or id is not valid in an HTTP header, and its calls use encoded keys. */
export const KEYS_NOTE = '##keys'
/** Followed by the txid of a transaction that wrote to the saga and had other branches, which may commit later. `due_ms` is its time. */
const COMMIT_NOTE = '##commit:'

export interface Note {
  readonly note: string
  readonly data?: string
  readonly number?: number
}

/** An error, reduced to what JSON can store. */
export interface StoredError {
  /** The names of its class and superclasses. */
  readonly classes: readonly string[]
  readonly name: string
  readonly message: string
  readonly fields: Readonly<Record<string, unknown>>
  readonly cause?: StoredError | undefined
}

/** Facts about a step that its receipt has no column for. */
export interface StepNote {
  readonly step: string
  /** How many attempts have started. Only counted for a step with the option `attempts`. */
  readonly attempts?: number
  /** How many attempts to compensate or confirm it have started. */
  readonly followUps?: number
  /** The key of a call, if it is encoded. */
  readonly key?: string
  readonly refusal?: { readonly message: string; readonly cause?: StoredError | undefined }
}

/** A note as it is read back. */
export function rowOf({ note, data = '', number }: Note): EventRow {
  return { event: note, state: 'note', data, dueMs: number }
}

export function isNote(event: string): boolean {
  return event.startsWith('##')
}

/** A hash, because a step's name may fill the column. */
export function stepNoteName(step: string): string {
  return `##step:${createHash('sha256').update(step).digest('base64url')}`
}

export function stepNote(note: StepNote): Note {
  return { note: stepNoteName(note.step), data: JSON.stringify(note) }
}

export function commitNote(txid: string): Note {
  return { note: COMMIT_NOTE + txid, number: txidTimeMs(parseTxid(txid)) }
}

/** The txid of a commit note; undefined for any other row. */
export function txidOf(event: string): string | undefined {
  return event.startsWith(COMMIT_NOTE) ? event.slice(COMMIT_NOTE.length) : undefined
}
