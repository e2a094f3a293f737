import type { Concordat } from '../../client/index.ts'
import type { Resource } from '../../resources/index.ts'
import { ApplicationTables, type Send } from '../../tables/index.ts'
import { NotWritten, SagaTablesError } from '../errors.ts'
import { EventTable } from './event-table.ts'
import { frequentStatements } from './frequent-statements.ts'
import { Operations } from './operations.ts'
import { OverrideTable } from './override-table.ts'
import {
  type Owned,
  type SagaRow,
  type SagaState,
  type SilentRunner,
  type StepRow,
  type StepState,
  sagaColumns,
  sagaOf,
  type UNCONFIRMED,
} from './saga-rows.ts'
import { OPEN, type SagaTables, SESSION, sagaTables, TABLES_VERSION, WAKE } from './tables.ts'

/**
 * The sagas' tables in the application's database.
 *
 * 1. A step's receipt is written in the transaction that does its work: both are there, or neither.
 * 2. Each of these transactions holds a share lock on the saga's row and has read its epoch. A runner that takes the saga over raises the
 *    epoch, which waits for them. So afterwards every earlier step has its receipt, or never will.
 */
export class SagaJournal extends ApplicationTables {
  readonly events: EventTable
  readonly operations: Operations
  readonly overrides: OverrideTable
  readonly #tables: SagaTables
  readonly #sql: ReturnType<typeof frequentStatements>

  constructor(concordat: Pick<Concordat, 'transaction'>, resource: Resource<unknown>, table: string) {
    const tables = sagaTables(resource.kind, table)
    super(concordat, resource, {
      what: 'sagas',
      schema: tables.schema,
      meta: tables.meta,
      version: TABLES_VERSION,
      added: [tables.event, tables.override],
      error: (message, options) => new SagaTablesError(message, options),
    })
    this.#tables = tables
    this.#sql = frequentStatements(resource.kind, tables)
    this.events = new EventTable(tables)
    this.operations = new Operations(tables)
    this.overrides = new OverrideTable(tables)
  }

  /**
   * Adds a saga.
   *
   * @param runner who runs it; undefined: the runner that looks next
   * @returns undefined when there is one with this id
   */
  async begin(
    send: Send,
    name: string,
    id: string,
    input: string,
    runner: string | undefined,
  ): Promise<SagaRow | undefined> {
    const { count, rows } = await send(this.#sql.begin, name, id, input, runner ?? null)
    if (count !== 1) return undefined
    // MySQL has no RETURNING.
    const begunMs = rows[0]?.[0] ?? (await this.look(send, name, id))?.begunMs
    return sagaOf([name, id, 'running', input, null, null, 1, runner ?? null, begunMs, 0])
  }

  async look(send: Send, name: string, id: string): Promise<SagaRow | undefined> {
    const { rows } = await send(this.#sql.look, name, id)
    return rows[0] && sagaOf(rows[0])
  }

  /** The open sagas of a runner, and why they were cancelled if they were. */
  async ofRunner(
    send: Send,
    runner: string,
  ): Promise<readonly { readonly name: string; readonly id: string; readonly cancelled: string | undefined }[]> {
    const text = `SELECT name, id, CASE WHEN state = 'running' THEN problem END FROM ${this.#tables.saga}
      WHERE state IN (${OPEN}) AND runner = ?`
    const { rows } = await send(text, runner)
    return rows.map(([name, id, cancelled]) => ({
      name: String(name),
      id: String(id),
      cancelled: cancelled === null ? undefined : String(cancelled),
    }))
  }

  /** Open sagas of these names that no living runner has. @param dead runners that count as dead before `silentMs` */
  async abandoned(
    send: Send,
    names: readonly string[],
    silentMs: number,
    limit: number,
    dead: readonly string[] = [],
  ): Promise<readonly SagaRow[]> {
    const { saga, runner, now } = this.#tables
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${saga} s LEFT JOIN ${runner} r ON r.id = s.runner
        WHERE s.state IN (${OPEN}) AND s.name IN (${names.map(() => '?').join(', ')})
        AND (r.id IS NULL OR r.seen_ms < ${now} - ${silentMs}${' OR r.id = ?'.repeat(dead.length)}) ORDER BY s.changed_ms LIMIT ${limit}`,
      ...names,
      ...dead,
    )
    return rows.map(sagaOf)
  }

  /** Waiting sagas of these names whose time has come. */
  async due(send: Send, names: readonly string[], limit: number): Promise<readonly SagaRow[]> {
    const { saga, event, now } = this.#tables
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${event} e JOIN ${saga} s ON s.name = e.name AND s.id = e.id
        WHERE e.event = '${WAKE}' AND e.due_ms <= ${now} AND s.state = 'waiting'
        AND s.name IN (${names.map(() => '?').join(', ')}) ORDER BY e.due_ms LIMIT ${limit}`,
      ...names,
    )
    return rows.map(sagaOf)
  }

  /** Raises the epoch, and so takes the saga from the runner that has it. @returns false when another one was quicker */
  async take(send: Send, { name, id, epoch }: Owned, runner: string): Promise<boolean> {
    const isTaken = (await send(this.#sql.take, runner, name, id, epoch)).count === 1
    if (isTaken) await this.events.forgetWake(send, name, id)
    return isTaken
  }

  /**
   * Lets a running saga wait for one of these events, without a runner.
   *
   * @param untilMs a time at which it runs again in any case
   * @returns false when one of them is over already, or the saga was cancelled: then the next runner goes on with it
   */
  async rest(
    send: Send,
    { name, id, epoch }: Owned,
    events: readonly string[],
    untilMs: number | undefined,
  ): Promise<boolean> {
    const { saga, now } = this.#tables
    // The saga's row first: `tell` changes it too. So either of both sees what the other did.
    const text = `UPDATE ${saga} SET state = 'waiting', runner = NULL, changed_ms = ${now}
      WHERE name = ? AND id = ? AND epoch = ? AND state = 'running' AND problem IS NULL AND result IS NULL`
    if ((await send(text, name, id, epoch)).count !== 1) return false
    if (await this.events.await(send, name, id, events, untilMs)) return true
    await send(`UPDATE ${saga} SET state = 'running' WHERE name = ? AND id = ?`, name, id)
    return false
  }

  /** Repeating it changes nothing. @returns false when the saga does not run, or the event has ended otherwise */
  async tell(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    const { saga, now } = this.#tables
    const text = `UPDATE ${saga} SET state = 'running', changed_ms = ${now}
      WHERE name = ? AND id = ? AND state IN ('running', 'waiting') AND result IS NULL`
    const isOpen = (await send(text, name, id)).count === 1
    return (
      (isOpen && (await this.events.tell(send, name, id, event, data))) || this.events.has(send, name, id, event, data)
    )
  }

  async steps(send: Send, { name, id }: Owned): Promise<readonly StepRow[]> {
    const { rows } = await send(this.#sql.steps, name, id)
    return rows.map(([step, place, state, hasUndo, result]) => ({
      step: String(step),
      place: Number(place),
      state: state as StepState,
      hasUndo: Number(hasUndo) === 1,
      result: String(result),
    }))
  }

  /** @throws NotWritten */
  async addStep(send: Send, owned: Owned, { step, place, state, hasUndo, result }: StepRow): Promise<void> {
    const { name, id, epoch } = owned
    // After a saga was cancelled nothing new begins. What was refused before is still noted.
    const text = state === 'refused' ? this.#sql.addRefusal : this.#sql.addStep
    written(await send(text, step, place, state, hasUndo ? 1 : 0, storable(result), name, id, epoch))
  }

  /** @throws NotWritten, also when the receipt has this state: an earlier attempt has committed after all */
  async changeStep(send: Send, owned: Owned, step: string, state: StepState, result: string): Promise<void> {
    const { name, id, epoch } = owned
    written(await send(this.#sql.changeStep, state, storable(result), name, id, step, state, name, id, epoch))
  }

  /**
   * Notes what the function returned, unless the saga was cancelled.
   *
   * @param state `running` when reservations are still to be confirmed
   * @param ended how many steps have ended. S14: with fewer receipts the database has lost commits, and nothing is written
   * @throws NotWritten
   */
  async return(
    send: Send,
    { name, id, epoch }: Owned,
    state: 'running' | 'done',
    result: string,
    ended = 0,
  ): Promise<void> {
    const { returnCounting, countEnded } = this.#sql
    if (returnCounting !== undefined)
      return written(await send(returnCounting, state, result, name, id, epoch, name, id, ended))
    if (Number((await send(countEnded, name, id)).rows[0]?.[0]) < ended) throw new NotWritten()
    written(await send(this.#sql.return, state, result, name, id, epoch))
  }

  /** Changes a saga that turns back or has returned. @throws NotWritten */
  async change(
    send: Send,
    { name, id, epoch }: Owned,
    state: SagaState | typeof UNCONFIRMED,
    result: string,
    problem?: string,
  ): Promise<void> {
    written(
      await send(this.#sql.change, state, result, problem === undefined ? null : storable(problem), name, id, epoch),
    )
  }

  /** Says that a runner lives. */
  async beat(send: Send, runner: string): Promise<void> {
    await send(this.#tables.beat, runner, runner + SESSION)
  }

  /** All runners that have not left, and how long each has been silent. */
  async runners(send: Send): Promise<readonly SilentRunner[]> {
    const { runner, now } = this.#tables
    const { rows } = await send(`SELECT r.id, s.seen_ms, ${now} - r.seen_ms FROM ${runner} r
      JOIN ${runner} s ON s.id = CONCAT(r.id, '${SESSION}')`)
    return rows.map(([id, session, forMs]) => ({ id: String(id), session: Number(session), forMs: Number(forMs) }))
  }

  /** Says that a runner is gone. Others may take its sagas at once. */
  async leave(send: Send, runner: string): Promise<void> {
    await send(`DELETE FROM ${this.#tables.runner} WHERE id IN (?, ?)`, runner, runner + SESSION)
  }
}

/** A reason may quote any error, and PostgreSQL refuses a text with a NUL. JSON has none. */
function storable(text: string): string {
  return text.replaceAll('\0', '\uFFFD')
}

function written({ count }: { readonly count: number }): void {
  if (count !== 1) throw new NotWritten()
}
