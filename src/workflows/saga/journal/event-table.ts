import { frequent, type Send } from '../../../databases/sql/index.ts'
import { NotWritten } from '../errors.ts'
import { isSameJson } from '../json-values.ts'
import type { Note } from './notes.ts'
import { type EventRow, eventOf, type Owned } from './saga-rows.ts'
import { type SagaTables, WAKE } from './tables.ts'

/** The table of events and notes. An event is resolved once: by the first `tell`, or by its timeout. */
export class EventTable {
  readonly #tables: SagaTables

  constructor(tables: SagaTables) {
    this.#tables = tables
  }

  /**
   * Registers that the saga waits for an event, unless the event already has a row. Marks an overdue event as late.
   *
   * @param withinMs the timeout, counted from now
   * @returns undefined if the saga has another runner or was cancelled
   */
  async listen(
    send: Send,
    { name, id, epoch }: Owned,
    event: string,
    withinMs: number | undefined,
    timeoutMessage: string,
  ): Promise<EventRow | undefined> {
    const { event: table, saga, now, lock, insertNew } = this.#tables
    const due = withinMs === undefined ? 'NULL' : `${now} + ${Math.ceil(withinMs)}`
    const add = insertNew(
      `${table} (name, id, event, state, due_ms, data)`,
      `SELECT name, id, ?, 'awaited', ${due}, '' FROM ${saga} WHERE name = ? AND id = ? AND epoch = ? AND problem IS NULL ${lock}`,
    )
    await send(add, event, name, id, epoch)
    const end = `UPDATE ${table} SET state = 'late', data = ?
      WHERE name = ? AND id = ? AND event = ? AND state = 'awaited' AND due_ms <= ${now}`
    await send(end, timeoutMessage, name, id, event)
    return (await this.#find(send, name, id, 'AND event = ?', event))[0]
  }

  /**
   * Stores the earliest time at which a suspended saga must wake. @returns false if one of the events is already
   * resolved
   */
  async await(
    send: Send,
    name: string,
    id: string,
    events: readonly string[],
    untilMs: number | undefined,
  ): Promise<boolean> {
    const { event: table, lock, insertNew } = this.#tables
    const marks = events.map(() => '?').join(', ')
    // A locking read sees the latest committed rows, even in a transaction that otherwise reads from a snapshot.
    const rows = await this.#find(send, name, id, `AND event IN (${marks}) ${lock}`, ...events)
    if (rows.some(({ state }) => state !== 'awaited')) return false
    const times = [untilMs, ...rows.map(({ dueMs }) => dueMs)].filter((time) => time !== undefined)
    await this.forget(send, name, id, WAKE)
    if (times.length === 0) return true
    const add = insertNew(`${table} (name, id, event, state, due_ms, data)`, "VALUES (?, ?, ?, 'awaited', ?, '')")
    await send(add, name, id, WAKE, Math.min(...times))
    return true
  }

  /** Deletes a note, or the wake-up time. */
  async forget(send: Send, name: string, id: string, event: string): Promise<void> {
    await send(frequent(`DELETE FROM ${this.#tables.event} WHERE name = ? AND id = ? AND event = ?`), name, id, event)
  }

  /** Adds or replaces a note. */
  async putNote(send: Send, name: string, id: string, { note, data = '', number }: Note): Promise<void> {
    const { event: table, replacing } = this.#tables
    const text = `INSERT INTO ${table} (name, id, event, state, due_ms, data) VALUES (?, ?, ?, 'note', ?, ?)
      ${replacing('name, id, event', ['due_ms', 'data'])}`
    await send(frequent(text), name, id, note, number ?? null, data)
  }

  /** Like `putNote`, but fenced by the epoch. Must run in a transaction. @throws NotWritten */
  async putOwnedNote(send: Send, { name, id, epoch }: Owned, note: Note): Promise<void> {
    const { saga, lock } = this.#tables
    const { rows } = await send(
      `SELECT 1 FROM ${saga} WHERE name = ? AND id = ? AND epoch = ? ${lock}`,
      name,
      id,
      epoch,
    )
    if (rows.length === 0) throw new NotWritten()
    await this.putNote(send, name, id, note)
  }

  /** Stores the data of an event. @returns false if the event is already resolved */
  async tell(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    if (await this.add(send, name, id, event, data)) return true
    const { event: table, now } = this.#tables
    const answer = `UPDATE ${table} SET state = 'told', data = ?
      WHERE name = ? AND id = ? AND event = ? AND state = 'awaited' AND (due_ms IS NULL OR due_ms > ${now})`
    return (await send(answer, data, name, id, event)).count === 1
  }

  /**
   * Stores an event that no saga has requested yet. `due_ms` holds the current time, so that the row can expire if the
   * saga never begins. @returns false if the event already has a row
   */
  async add(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    const { event: table, now, insertNew } = this.#tables
    const text = insertNew(`${table} (name, id, event, state, due_ms, data)`, `VALUES (?, ?, ?, 'told', ${now}, ?)`)
    return (await send(text, name, id, event, data)).count === 1
  }

  /** Whether the event was resolved with equal data. */
  async has(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    const [row] = await this.#find(send, name, id, 'AND event = ?', event)
    return row?.state === 'told' && isSameJson(row.data, data)
  }

  /** The events and the notes of a saga. */
  all(send: Send, name: string, id: string): Promise<readonly EventRow[]> {
    return this.#find(send, name, id, `AND event <> '${WAKE}' ORDER BY event`)
  }

  async #find(
    send: Send,
    name: string,
    id: string,
    rest: string,
    ...values: readonly string[]
  ): Promise<readonly EventRow[]> {
    const text = `SELECT event, state, data, due_ms FROM ${this.#tables.event} WHERE name = ? AND id = ? ${rest}`
    const { rows } = await send(text, name, id, ...values)
    return rows.map(eventOf)
  }
}
