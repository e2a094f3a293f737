import type { Send } from '../../../src/databases/sql/tables/statement.ts'
import { NotWritten } from '../../../src/workflows/saga/errors.ts'
import { EventTable } from '../../../src/workflows/saga/journal/event-table.ts'
import type { Note } from '../../../src/workflows/saga/journal/notes.ts'
import type { EventRow, EventState, Owned } from '../../../src/workflows/saga/journal/saga-rows.ts'
import { sagaTables, WAKE } from '../../../src/workflows/saga/journal/tables.ts'
import type { Row } from '../databases/index.ts'
import { type Carrier, keyOf } from './journal.ts'

/** The event table in a simulated database. */
export class SimEvents extends EventTable {
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    super(sagaTables('postgres', 'concordat_saga'))
    this.#nowMs = nowMs
  }

  override async listen(
    send: Send,
    { name, id, epoch }: Owned,
    event: string,
    withinMs: number | undefined,
    timeoutMessage: string,
  ): Promise<EventRow | undefined> {
    const { session } = send as Carrier
    const saga = await session.lock('saga', keyOf(name, id))
    const known = await this.#find(send, name, id, event)
    if (known === undefined && saga?.epoch === epoch && !('problem' in saga)) {
      const due = withinMs === undefined ? {} : { dueMs: this.#nowMs() + Math.ceil(withinMs) }
      await this.#put(send, { ...this.#row(name, id, event), state: 'awaited', ...due })
    }
    const row = await this.#find(send, name, id, event)
    const isLate = row?.state === 'awaited' && row.dueMs !== undefined && Number(row.dueMs) <= this.#nowMs()
    if (isLate) await this.#put(send, { ...row, state: 'late', data: timeoutMessage })
    const stored = await this.#find(send, name, id, event)
    return stored && viewOf(stored)
  }

  override async await(
    send: Send,
    name: string,
    id: string,
    events: readonly string[],
    untilMs: number | undefined,
  ): Promise<boolean> {
    const rows: Row[] = []
    for (const event of events) {
      const row = await this.#find(send, name, id, event)
      if (row !== undefined) rows.push(row)
    }
    if (rows.some(({ state }) => state !== 'awaited')) return false
    const times = [untilMs, ...rows.map(({ dueMs }) => dueMs)].filter((time) => time !== undefined).map(Number)
    await this.forget(send, name, id, WAKE)
    if (times.length > 0) {
      await this.#put(send, { ...this.#row(name, id, WAKE), state: 'awaited', dueMs: Math.min(...times) })
    }
    return true
  }

  override async forget(send: Send, name: string, id: string, event: string): Promise<void> {
    await (send as Carrier).session.put('event', keyOf(name, id, event), undefined)
  }

  override async putNote(send: Send, name: string, id: string, { note, data = '', number }: Note): Promise<void> {
    await this.#put(send, {
      ...this.#row(name, id, note),
      state: 'note',
      data,
      ...(number !== undefined && { dueMs: number }),
    })
  }

  override async putOwnedNote(send: Send, { name, id, epoch }: Owned, note: Note): Promise<void> {
    if ((await (send as Carrier).session.lock('saga', keyOf(name, id)))?.epoch !== epoch) throw new NotWritten()
    await this.putNote(send, name, id, note)
  }

  override async all(send: Send, name: string, id: string): Promise<readonly EventRow[]> {
    const rows = await (send as Carrier).session.scan('event')
    const own = rows.filter((row) => row.name === name && row.id === id && row.event !== WAKE)
    return own.map(viewOf).sort((a, b) => (a.event < b.event ? -1 : 1))
  }

  override async tell(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    const row = await this.#find(send, name, id, event)
    const isAwaited = row?.state === 'awaited' && (row.dueMs === undefined || Number(row.dueMs) > this.#nowMs())
    if (row !== undefined && !isAwaited) return false
    await this.#put(send, { ...(row ?? this.#row(name, id, event)), state: 'told', data })
    return true
  }

  override async add(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    return (await this.#find(send, name, id, event)) === undefined && this.tell(send, name, id, event, data)
  }

  override async has(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    const row = await this.#find(send, name, id, event)
    return row?.state === 'told' && row.data === data
  }

  #row(name: string, id: string, event: string): Row {
    return { key: keyOf(name, id, event), name, id, event, data: '' }
  }

  #find(send: Send, name: string, id: string, event: string): Promise<Row | undefined> {
    return (send as Carrier).session.lock('event', keyOf(name, id, event))
  }

  async #put(send: Send, row: Row): Promise<void> {
    await (send as Carrier).session.put('event', row.key!, row)
  }
}

function viewOf({ event, state, data, dueMs }: Row): EventRow {
  return {
    event: String(event),
    state: state as EventState,
    data: String(data),
    dueMs: dueMs === undefined ? undefined : Number(dueMs),
  }
}
