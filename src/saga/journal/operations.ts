import type { Send } from '../../tables/index.ts'
import { type SagaRow, type SagaState, type StepRow, sagaColumns, sagaOf, UNCONFIRMED } from './saga-rows.ts'
import type { SagaTables } from './tables.ts'

const DELETED_AT_ONCE = 500
const READ_AT_ONCE = 100

/** The sagas of one name that are in one state. */
export interface SagaCount {
  readonly name: string
  readonly state: Exclude<SagaState, 'done' | 'compensated'>
  readonly count: number
  /** How long ago the oldest of them began. */
  readonly oldestMs: number
}

/** What people and applications do with sagas from outside. None of it needs the saga's runner. */
export class Operations {
  readonly #tables: SagaTables

  constructor(tables: SagaTables) {
    this.#tables = tables
  }

  /** The newest first. */
  async list(send: Send, state: SagaState | undefined, limit: number): Promise<readonly SagaRow[]> {
    const where = state === undefined ? '' : ' WHERE state IN (?, ?)'
    const values = state === undefined ? [] : [state, state === 'stuck' ? UNCONFIRMED : state]
    const order = `ORDER BY begun_ms DESC LIMIT ${limit}`
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${this.#tables.saga} s${where} ${order}`,
      ...values,
    )
    return rows.map(sagaOf)
  }

  /** Counts the sagas that have not ended. Reads the whole table, because no index has the waiting and the stuck ones. */
  async counts(send: Send): Promise<readonly SagaCount[]> {
    const { saga, now } = this.#tables
    const state = `CASE state WHEN '${UNCONFIRMED}' THEN 'stuck' ELSE state END`
    const { rows } = await send(
      `SELECT name, ${state}, count(*), ${now} - min(begun_ms) FROM ${saga}
      WHERE state NOT IN ('done', 'compensated') GROUP BY name, ${state} ORDER BY 1, 2`,
    )
    return rows.map(([name, state, count, oldestMs]) => ({
      name: String(name),
      state: state as SagaCount['state'],
      count: Number(count),
      oldestMs: Math.max(0, Number(oldestMs)),
    }))
  }

  /** Some sagas that have not ended, in the order of names and ids, behind the one that is given. */
  async unended(send: Send, after: { readonly name: string; readonly id: string }): Promise<readonly SagaRow[]> {
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${this.#tables.saga} s
        WHERE state NOT IN ('done', 'compensated') AND (name > ? OR (name = ? AND id > ?)) ORDER BY name, id LIMIT ${READ_AT_ONCE}`,
      after.name,
      after.name,
      after.id,
    )
    return rows.map(sagaOf)
  }

  /** Asks a running saga to turn back. From now on it commits no new step. @returns false when it does not run */
  async cancel(send: Send, name: string, id: string, reason: string): Promise<boolean> {
    const text = `UPDATE ${this.#tables.saga} SET problem = ?, state = 'running'
      WHERE name = ? AND id = ? AND state IN ('running', 'waiting') AND problem IS NULL AND result IS NULL`
    return (await send(text, reason, name, id)).count === 1
  }

  /** Deletes some of the sagas that ended before a time. @returns how many; 0: there are no more */
  async deleteEnded(send: Send, beforeMs: number): Promise<number> {
    const { saga, step, event, override } = this.#tables
    const { rows } = await send(
      `SELECT name, id FROM ${saga} WHERE state IN ('done', 'compensated') AND changed_ms < ${beforeMs} LIMIT ${DELETED_AT_ONCE}`,
    )
    if (rows.length === 0) return 0
    const keys = `(name, id) IN (${rows.map(() => '(?, ?)').join(', ')})`
    for (const table of [step, event, override, saga])
      await send(`DELETE FROM ${table} WHERE ${keys}`, ...rows.flat().map(String))
    return rows.length
  }

  /** Changes the receipt of a stuck saga's step, for a person. The saga's row is locked. */
  async replaceStep(send: Send, name: string, id: string, { step, state, hasUndo, result }: StepRow): Promise<void> {
    const text = `UPDATE ${this.#tables.step} SET state = ?, has_undo = ${hasUndo ? 1 : 0}, result = ?
      WHERE name = ? AND id = ? AND step = ?`
    await send(text, state, result, name, id, step)
  }

  /** Locks the row of a saga until the transaction ends. */
  async lock(send: Send, name: string, id: string): Promise<void> {
    await send(`UPDATE ${this.#tables.saga} SET changed_ms = changed_ms WHERE name = ? AND id = ?`, name, id)
  }

  /** Lets a stuck saga compensate or confirm again. @returns false when it is not stuck */
  async retry(send: Send, name: string, id: string): Promise<boolean> {
    const { saga } = this.#tables
    const where = 'WHERE name = ? AND id = ? AND state ='
    const turns = `UPDATE ${saga} SET state = 'turning', runner = NULL ${where} 'stuck'`
    if ((await send(turns, name, id)).count === 1) return true
    const confirms = `UPDATE ${saga} SET state = 'running', runner = NULL, problem = NULL ${where} '${UNCONFIRMED}'`
    return (await send(confirms, name, id)).count === 1
  }
}
