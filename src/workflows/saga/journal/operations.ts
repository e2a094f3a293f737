import type { Send } from '../../../databases/sql/index.ts'
import { DIVERGED, type SagaRow, type SagaState, type StepRow, sagaColumns, sagaOf, UNCONFIRMED } from './saga-rows.ts'
import type { SagaTables } from './tables.ts'

const PAGE_ROWS = 100

/** The sagas of one name that are in one state. */
export interface SagaCount {
  readonly name: string
  readonly state: Exclude<SagaState, 'done' | 'compensated'>
  readonly count: number
  /** How long ago the oldest of them began. */
  readonly oldestMs: number
}

/** Queries and commands that operators and applications run on sagas. None of them involves the saga's runner. */
export class Operations {
  readonly #tables: SagaTables

  constructor(tables: SagaTables) {
    this.#tables = tables
  }

  /** Lists sagas, newest first. */
  async list(send: Send, state: SagaState | undefined, limit: number): Promise<readonly SagaRow[]> {
    const where = state === undefined ? '' : ' WHERE state IN (?, ?, ?)'
    const values = state === undefined ? [] : state === 'stuck' ? [state, UNCONFIRMED, DIVERGED] : [state, state, state]
    const order = `ORDER BY begun_ms DESC LIMIT ${limit}`
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${this.#tables.saga} s${where} ${order}`,
      ...values,
    )
    return rows.map(sagaOf)
  }

  /** Counts the unfinished sagas. Scans the whole table, because no index covers the waiting and stuck ones. */
  async counts(send: Send): Promise<readonly SagaCount[]> {
    const { saga, now } = this.#tables
    // A derived table, because MariaDB with ONLY_FULL_GROUP_BY does not recognize a repeated expression.
    const { rows } = await send(
      `SELECT name, shown, count(*), ${now} - min(begun_ms) FROM (
        SELECT name, begun_ms, CASE WHEN state IN ('${UNCONFIRMED}', '${DIVERGED}') THEN 'stuck' ELSE state END AS shown
        FROM ${saga} WHERE state NOT IN ('done', 'compensated')
      ) unended GROUP BY name, shown ORDER BY name, shown`,
    )
    return rows.map(([name, state, count, oldestMs]) => ({
      name: String(name),
      state: state as SagaCount['state'],
      count: Number(count),
      oldestMs: Math.max(0, Number(oldestMs)),
    }))
  }

  /** The next page of unfinished sagas after `after`, ordered by name and id. */
  async unfinished(send: Send, after: { readonly name: string; readonly id: string }): Promise<readonly SagaRow[]> {
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${this.#tables.saga} s
        WHERE state NOT IN ('done', 'compensated') AND (name > ? OR (name = ? AND id > ?)) ORDER BY name, id LIMIT ${PAGE_ROWS}`,
      after.name,
      after.name,
      after.id,
    )
    return rows.map(sagaOf)
  }

  /**
   * Requests that a running saga compensate. From now on it commits no new step. @returns false if it is not running
   */
  async cancel(send: Send, name: string, id: string, reason: string): Promise<boolean> {
    const text = `UPDATE ${this.#tables.saga} SET problem = ?, state = 'running'
      WHERE name = ? AND id = ? AND (state = '${DIVERGED}' OR (state IN ('running', 'waiting') AND problem IS NULL AND result IS NULL))`
    return (await send(text, reason, name, id)).count === 1
  }

  /** Replaces the receipt of a stuck saga's step, for an override. The caller must have locked the saga's row. */
  async replaceStep(send: Send, name: string, id: string, { step, state, hasUndo, result }: StepRow): Promise<void> {
    const text = `UPDATE ${this.#tables.step} SET state = ?, has_undo = ${hasUndo ? 1 : 0}, result = ?
      WHERE name = ? AND id = ? AND step = ?`
    await send(text, state, result, name, id, step)
  }

  /** Locks the row of a saga until the transaction ends. */
  async lock(send: Send, name: string, id: string): Promise<void> {
    await send(`UPDATE ${this.#tables.saga} SET changed_ms = changed_ms WHERE name = ? AND id = ?`, name, id)
  }

  /** Resumes a stuck saga. @returns false if it is not stuck */
  async retry(send: Send, name: string, id: string): Promise<boolean> {
    const { saga } = this.#tables
    const where = 'WHERE name = ? AND id = ? AND state'
    const resumeCompensation = `UPDATE ${saga} SET state = 'turning', runner = NULL ${where} = 'stuck'`
    if ((await send(resumeCompensation, name, id)).count === 1) return true
    const resumeForward = `UPDATE ${saga} SET state = 'running', runner = NULL, problem = NULL ${where} IN ('${UNCONFIRMED}', '${DIVERGED}')`
    return (await send(resumeForward, name, id)).count === 1
  }
}
