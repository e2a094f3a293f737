import type { Send } from '../../../databases/sql/index.ts'
import type { SagaTables } from './tables.ts'

/** What a person decided about a step, as it is stored. */
export interface OverrideRow {
  /** Empty when it is about the whole saga. */
  readonly step: string
  readonly action: 'skip' | 'answer' | 'retry' | 'cancel'
  readonly by: string
  readonly reason: string
  readonly atMs: number
}

/** What people decided about the steps of stuck sagas. It stays with the saga. */
export class OverrideTable {
  readonly #tables: SagaTables

  constructor(tables: SagaTables) {
    this.#tables = tables
  }

  async add(
    send: Send,
    name: string,
    id: string,
    { step, action, by, reason }: Omit<OverrideRow, 'atMs'>,
  ): Promise<void> {
    const { override, now } = this.#tables
    const text = `INSERT INTO ${override} (name, id, step, at_ms, action, who, reason) VALUES (?, ?, ?, ${now}, ?, ?, ?)`
    await send(text, name, id, step, action, by, reason)
  }

  /** The oldest first. */
  async of(send: Send, name: string, id: string): Promise<readonly OverrideRow[]> {
    const text = `SELECT step, action, who, reason, at_ms FROM ${this.#tables.override} WHERE name = ? AND id = ? ORDER BY at_ms`
    const { rows } = await send(text, name, id)
    return rows.map(([step, action, by, reason, atMs]) => ({
      step: String(step),
      action: action as OverrideRow['action'],
      by: String(by),
      reason: String(reason),
      atMs: Number(atMs),
    }))
  }
}
