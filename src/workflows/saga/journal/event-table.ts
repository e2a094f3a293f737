import { frequent, type Send } from '../../../databases/sql/index.ts'
import { NotWritten } from '../errors.ts'
import { isNote, type Note } from './notes.ts'
import type { EventRow, EventState, Owned } from './saga-rows.ts'
import { type SagaTables, WAKE } from './tables.ts'

/** What sagas wait for. The first answer to an event counts; being late is one, too. */
export class EventTable {
  readonly #tables: SagaTables

  constructor(tables: SagaTables) {
    this.#tables = tables
  }

  /**
   * Begins to wait for an event, unless the saga does already or the event is over.
   *
   * @param withinMs from now; after it the event is late
   * @returns undefined when the saga has another runner or was cancelled
   */
  async listen(
    send: Send,
    { name, id, epoch }: Owned,
    event: string,
    withinMs: number | undefined,
    lateWords: string,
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
    await send(end, lateWords, name, id, event)
    return (await this.#find(send, name, id, 'AND event = ?', event))[0]
  }

  /** Makes sure that a saga wakes in time. @returns false when one of the events is over */
  async await(
    send: Send,
    name: string,
    id: string,
    events: readonly string[],
    untilMs: number | undefined,
  ): Promise<boolean> {
    const { event: table, lock, insertNew } = this.#tables
    const marks = events.map(() => '?').join(', ')
    // The lock reads what others have committed, also where a transaction otherwise sees one moment.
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

  /** The same behind the fence, in a transaction. @throws NotWritten */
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

  /** @returns false when the event is over */
  async tell(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    if (await this.add(send, name, id, event, data)) return true
    const { event: table, now } = this.#tables
    const answer = `UPDATE ${table} SET state = 'told', data = ?
      WHERE name = ? AND id = ? AND event = ? AND state = 'awaited' AND (due_ms IS NULL OR due_ms > ${now})`
    return (await send(answer, data, name, id, event)).count === 1
  }

  /** Stores an answer that no saga has asked for. `due_ms` dates it, so that it can be deleted if no saga begins. @returns false when the event has a row */
  async add(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    const { event: table, now, insertNew } = this.#tables
    const text = insertNew(`${table} (name, id, event, state, due_ms, data)`, `VALUES (?, ?, ?, 'told', ${now}, ?)`)
    return (await send(text, name, id, event, data)).count === 1
  }

  /** Whether this is the answer that an event has. */
  async has(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    const [row] = await this.#find(send, name, id, 'AND event = ?', event)
    return row?.state === 'told' && row.data === data
  }

  /** The events of a saga, for people. */
  async of(send: Send, name: string, id: string): Promise<readonly EventRow[]> {
    return (await this.all(send, name, id)).filter(({ event }) => !isNote(event))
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
    return rows.map(([event, state, data, dueMs]) => ({
      event: String(event),
      state: state as EventState,
      data: String(data),
      dueMs: dueMs === null ? undefined : Number(dueMs),
    }))
  }
}
