import type { Send } from '../../../databases/sql/index.ts'
import type { SagaTables } from './tables.ts'

/** The audit record of an operator's intervention. */
export interface OverrideRow {
  /** The event, for `tell`. Empty if the action applies to the whole saga. */
  readonly step: string
  readonly action: 'skip' | 'answer' | 'retry' | 'cancel' | 'tell'
  readonly by: string
  readonly reason: string
  readonly atMs: number
}

/** The audit trail of operators' interventions. Its rows are deleted together with their saga. */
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

  /** The records of one saga, oldest first. */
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
