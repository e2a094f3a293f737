import { beforePrepare, type Concordat, type Transaction } from '../../../client/index.ts'
import type { Resource, Send } from '../../../databases/sql/index.ts'
import { outside } from '../../../databases/sql/index.ts'
import { ApplicationTables, isDenied } from '../../sql-tables/index.ts'
import { defaultTimeoutMs } from '../default-timeout.ts'
import { NotWritten, SagaTablesError, SagaValueError } from '../errors.ts'
import { CleanUp } from './clean-up.ts'
import { CodeRegistry } from './code-registry.ts'
import { EventTable } from './event-table.ts'
import { frequentStatements } from './frequent-statements.ts'
import { commitNote, VERSION_NOTE } from './notes.ts'
import { Operations } from './operations.ts'
import { OverrideTable } from './override-table.ts'
import { Ownership } from './ownership.ts'
import {
  DIVERGED,
  type Owned,
  type Runnable,
  type RunnerHeartbeat,
  type SagaHistory,
  type SagaRow,
  type SagaState,
  type StepRow,
  type StepState,
  sagaColumns,
  sagaOf,
  stepOf,
  type UNCONFIRMED,
} from './saga-rows.ts'
import { OPEN, type SagaTables, SESSION, sagaTables, TABLES_VERSION, WAKE } from './tables.ts'

/** A saga whose code did not match its history is retried after this time: another process may have different code. */
export const RECHECK_MS = 60_000
const PROBE_MS = 5_000

type Transactions = Pick<Concordat, 'transaction'> & { readonly timeoutMaxMs?: number }

/**
 * The saga tables in the application's database.
 *
 * 1. A step's receipt is written in the transaction that does its work: both commit, or neither does.
 * 2. Each such transaction holds a lock on the saga's row and has checked its epoch. A runner that takes the saga over
 *    increments the epoch, which waits for those locks. After that, every earlier step either has its receipt or can
 *    never commit.
 */
export class SagaJournal extends ApplicationTables {
  readonly cleanUp: CleanUp
  readonly codes: CodeRegistry
  readonly events: EventTable
  readonly operations: Operations
  readonly overrides: OverrideTable
  readonly #concordat: Transactions
  readonly #resource: Resource<unknown>
  readonly #tables: SagaTables
  readonly #ownership: Ownership | undefined
  readonly #sql: ReturnType<typeof frequentStatements>

  /** @param owner the application's name; undefined for an operator's tools, which may use any journal */
  constructor(concordat: Transactions, resource: Resource<unknown>, table: string, owner?: string) {
    const tables = sagaTables(resource.kind, table)
    const ownership = owner === undefined ? undefined : new Ownership(tables, owner)
    super(concordat, resource, {
      what: 'sagas',
      schema: ownership === undefined ? tables.schema : [...tables.schema, ownership.claim],
      tables: [tables.saga, tables.step, tables.event, tables.runner, tables.override, tables.meta],
      meta: tables.meta,
      version: TABLES_VERSION,
      added: [tables.event, tables.override],
      error: (message, options) => new SagaTablesError(message, options),
    })
    this.#concordat = concordat
    this.#resource = resource
    this.#tables = tables
    this.#ownership = ownership
    this.#sql = frequentStatements(resource.kind, tables)
    this.cleanUp = new CleanUp(this, resource.kind, tables)
    this.codes = new CodeRegistry(tables)
    this.events = new EventTable(tables)
    this.operations = new Operations(tables)
    this.overrides = new OverrideTable(tables)
  }

  /** See `Ownership.verify`. */
  async assertOwner(caller?: Send): Promise<void> {
    await this.#ownership?.verify(this, caller)
  }

  /**
   * Inserts a saga.
   *
   * @param runner its owner; undefined leaves it to the next runner that polls
   * @returns undefined if a saga with this id exists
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
    const begunMs = rows[0]?.[0] ?? (await this.find(send, name, id))?.begunMs
    return sagaOf([name, id, 'running', input, null, null, 1, runner ?? null, begunMs, 0])
  }

  async find(send: Send, name: string, id: string): Promise<SagaRow | undefined> {
    const { rows } = await send(this.#sql.find, name, id)
    return rows[0] && sagaOf(rows[0])
  }

  /** Probes the database with a single attempt to read the saga. */
  isReachable({ name, id }: Owned): Promise<boolean> {
    const read = async (tx: Transaction): Promise<unknown> => this.find(await this.sendIn(tx), name, id)
    const timeoutMs = defaultTimeoutMs(this.#concordat, PROBE_MS)
    return outside(() => this.#concordat.transaction({ attempts: 1, timeoutMs, isolation: {} }, read)).then(
      () => true,
      () => false,
    )
  }

  /**
   * Reads the receipts before the notes, so that the result includes every note that was committed with one of its
   * receipts.
   */
  async history(send: Send, name: string, id: string): Promise<SagaHistory | undefined> {
    const steps = await this.steps(send, { name, id })
    const events = await this.events.all(send, name, id)
    const row = await this.find(send, name, id)
    return row && { row, steps, events }
  }

  /**
   * If `tx` turns out to have branches besides the journal's, adds a note with its txid to the saga, and calls
   * `onNoted`.
   */
  noteCommit(
    tx: Transaction,
    send: Send,
    { name, id }: Pick<Owned, 'name' | 'id'>,
    onNoted?: () => void,
  ): Promise<void> {
    return beforePrepare(tx, this.#resource, async () => {
      await this.events.putNote(send, name, id, commitNote(tx.txid))
      onNoted?.()
    })
  }

  /** The open sagas of a runner, each with its cancellation reason, if any. */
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

  /**
   * Open sagas that this process can run and that no live runner owns. @param dead runners that count as dead even
   * before `silentMs`
   */
  async abandoned(
    send: Send,
    wanted: readonly Runnable[],
    silentMs: number,
    limit: number,
    dead: readonly string[] = [],
  ): Promise<readonly SagaRow[]> {
    const { saga, runner, now } = this.#tables
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${saga} s LEFT JOIN ${runner} r ON r.id = s.runner
        WHERE s.state IN (${OPEN}) AND ${this.#isRunnable(wanted)}
        AND (r.id IS NULL OR r.seen_ms < ${now} - ${silentMs}${' OR r.id = ?'.repeat(dead.length)}) ORDER BY s.changed_ms LIMIT ${limit}`,
      ...wanted.map(({ name }) => name),
      ...dead,
    )
    return rows.map(sagaOf)
  }

  /** Waiting sagas that this process can run and whose wake-up time has passed. */
  async due(send: Send, wanted: readonly Runnable[], limit: number): Promise<readonly SagaRow[]> {
    const { saga, event, now } = this.#tables
    const { rows } = await send(
      `SELECT ${sagaColumns(this.#tables.now)} FROM ${event} e JOIN ${saga} s ON s.name = e.name AND s.id = e.id
        WHERE e.event = '${WAKE}' AND e.due_ms <= ${now} AND s.state IN ('waiting', '${DIVERGED}')
        AND ${this.#isRunnable(wanted)} ORDER BY e.due_ms LIMIT ${limit}`,
      ...wanted.map(({ name }) => name),
    )
    return rows.map(sagaOf)
  }

  /** A condition on the saga `s`, with one parameter for each name. */
  #isRunnable(wanted: readonly Runnable[]): string {
    const stored = `SELECT v.due_ms FROM ${this.#tables.event} v WHERE v.name = s.name AND v.id = s.id AND v.event = '${VERSION_NOTE}'`
    const own = wanted.map(({ version }) => `WHEN s.name = ? THEN ${version}`).join(' ')
    return `COALESCE((${stored}), 0) <= CASE ${own} ELSE -1 END`
  }

  /**
   * Takes the saga over by incrementing its epoch, which fences off the previous runner. @returns false if another
   * runner won the race
   */
  async take(send: Send, { name, id, epoch }: Owned, runner: string): Promise<boolean> {
    const isTaken = (await send(this.#sql.take, runner, name, id, epoch)).count === 1
    if (isTaken) await this.events.forget(send, name, id, WAKE)
    return isTaken
  }

  /**
   * Takes the saga over, and then reads it: a step that was still committing now has its receipt, or can never commit.
   *
   * @returns undefined if another runner won the race
   */
  async takeOver(saga: Owned, runner: string, version: number): Promise<SagaHistory | undefined> {
    const { name, id } = saga
    const read = (send: Send): Promise<SagaHistory | undefined> => this.history(send, name, id)
    const take = async (send: Send): Promise<boolean> => {
      if (!(await this.take(send, saga, runner))) return false
      if (version > 0) await this.events.putNote(send, name, id, { note: VERSION_NOTE, number: version })
      return true
    }
    // A runner that can't see every row must not become the owner. InnoDB hides no rows, but may read from a snapshot.
    if (this.#resource.kind === 'postgres')
      return this.run(this.visibly(async (send) => ((await take(send)) ? read(send) : undefined)))
    return (await this.run(take)) ? this.runPlain(read) : undefined
  }

  /**
   * Suspends a running saga until one of `events` is resolved; it then has no runner. For a saga that is already
   * waiting, replaces `untilMs`.
   *
   * @param untilMs the time at which it wakes regardless of the events
   * @returns false if one of the events is already resolved or the saga was cancelled; the next runner then continues
   * it
   */
  async suspend(
    send: Send,
    { name, id, epoch }: Owned,
    events: readonly string[],
    untilMs: number | undefined,
  ): Promise<boolean> {
    const { saga, now } = this.#tables
    // Update the saga's row first. `tell` also updates it, so the two are serialized and no wake-up is lost.
    const text = `UPDATE ${saga} SET state = 'waiting', runner = NULL, changed_ms = ${now}
      WHERE name = ? AND id = ? AND epoch = ? AND state IN ('running', 'waiting') AND problem IS NULL AND result IS NULL`
    if ((await send(text, name, id, epoch)).count !== 1) return false
    if (await this.visibly(() => this.events.await(send, name, id, events, untilMs))(send)) return true
    await send(`UPDATE ${saga} SET state = 'running' WHERE name = ? AND id = ?`, name, id)
    return false
  }

  /** Stops a running saga as `DIVERGED`. @returns false if it was cancelled or has another runner */
  async diverge(send: Send, { name, id, epoch }: Owned, problem: string, rechecks = true): Promise<boolean> {
    const { saga, now } = this.#tables
    const text = `UPDATE ${saga} SET state = '${DIVERGED}', problem = ?, runner = NULL, changed_ms = ${now}
      WHERE name = ? AND id = ? AND epoch = ? AND state = 'running' AND problem IS NULL AND result IS NULL`
    if ((await send(text, storable(problem), name, id, epoch)).count !== 1) return false
    if (!rechecks) return true
    const { begunMs, ageMs } = (await this.find(send, name, id))!
    await this.events.putNote(send, name, id, { note: WAKE, number: begunMs + ageMs + RECHECK_MS })
    return true
  }

  /**
   * Stores the data of an event, even for a saga that has not begun. Idempotent.
   *
   * @returns false if the saga has ended or is compensating, or the event has different data or has timed out
   */
  async tell(send: Send, name: string, id: string, event: string, data: string): Promise<boolean> {
    // A nonlocking read: InnoDB would lock the gap of a missing row, and concurrent transactions would deadlock on
    // their inserts.
    const saga = await this.find(send, name, id)
    if (saga === undefined) await this.assertVisible(send)
    else assertSameId(saga, id)
    // A saga that begins concurrently finds this row when it requests the event. If its request came first, the insert
    // does nothing.
    if (saga === undefined && (await this.events.add(send, name, id, event, data))) return true
    const isTold = (await this.wake(send, name, id)) && (await this.events.tell(send, name, id, event, data))
    return isTold || this.visibly(() => this.events.has(send, name, id, event, data))(send)
  }

  /**
   * Locks a saga that can still receive events, and makes it runnable if it is waiting. @returns false if there is no
   * such saga
   */
  protected async wake(send: Send, name: string, id: string): Promise<boolean> {
    const { saga, now } = this.#tables
    const text = `UPDATE ${saga} SET state = CASE state WHEN 'waiting' THEN 'running' ELSE state END, changed_ms = GREATEST(${now}, changed_ms + 1)
      WHERE name = ? AND id = ? AND (state = '${DIVERGED}' OR (state IN ('running', 'waiting') AND problem IS NULL AND result IS NULL))`
    return (await send(text, name, id)).count === 1
  }

  async steps(send: Send, { name, id }: Pick<Owned, 'name' | 'id'>): Promise<readonly StepRow[]> {
    const { rows } = await send(this.#sql.steps, name, id)
    return rows.map(stepOf)
  }

  /** @throws NotWritten */
  async addStep(send: Send, owned: Owned, { step, place, state, hasUndo, result }: StepRow): Promise<void> {
    const { name, id, epoch } = owned
    // A cancelled saga begins no new step, but the refusal of an earlier step is still recorded.
    const text = state === 'refused' ? this.#sql.addRefusal : this.#sql.addStep
    await this.#writeReceipt(send, text, step, place, state, hasUndo ? 1 : 0, storable(result), name, id, epoch)
  }

  /**
   * @throws NotWritten if the epoch has changed, or the receipt already has this state because an earlier attempt did
   * commit
   */
  async changeStep(send: Send, owned: Owned, step: string, state: StepState, result: string): Promise<void> {
    const { name, id, epoch } = owned
    await this.#writeReceipt(
      send,
      this.#sql.changeStep,
      state,
      storable(result),
      name,
      id,
      step,
      state,
      name,
      id,
      epoch,
    )
  }

  /** The step's work may have changed the role of its session. @throws NotWritten, SagaTablesError */
  async #writeReceipt(send: Send, ...statement: Parameters<Send>): Promise<void> {
    const { count } = await send(...statement).catch(explainDenied)
    if (count === 1) return
    await this.assertVisible(send)
    throw new NotWritten()
  }

  /**
   * Records the function's result, unless the saga was cancelled.
   *
   * @param state `running` when reservations are still to be confirmed
   * @param ended the number of steps that have ended. S14: fewer receipts mean that the database has lost commits, so
   * nothing is written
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

  /** Changes the state of a saga that is compensating or whose function has returned. @throws NotWritten */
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

  /** Writes a runner's heartbeat. @param graceMs postdates the heartbeat */
  async beat(send: Send, runner: string, graceMs = 0): Promise<void> {
    await send(this.#tables.beat, runner, graceMs, runner + SESSION)
  }

  /** All registered runners, with the age of each one's last heartbeat. */
  async runners(send: Send): Promise<readonly RunnerHeartbeat[]> {
    const { runner, now } = this.#tables
    const { rows } = await send(`SELECT r.id, s.seen_ms, r.seen_ms, ${now} - r.seen_ms FROM ${runner} r
      JOIN ${runner} s ON s.id = CONCAT(r.id, '${SESSION}')`)
    return rows.map(([id, session, seenMs, forMs]) => ({
      id: String(id),
      session: Number(session),
      seenMs: Number(seenMs),
      forMs: Number(forMs),
    }))
  }

  /** Deregisters a runner. Other runners may take over its sagas immediately. */
  async leave(send: Send, runner: string): Promise<void> {
    await send(`DELETE FROM ${this.#tables.runner} WHERE id IN (?, ?)`, runner, runner + SESSION)
  }
}

/** MySQL and MariaDB also match an id that differs in trailing spaces. @throws SagaValueError */
export function assertSameId(found: SagaRow, id: string): void {
  if (found.id === id) return
  const ids = `${JSON.stringify(id)} and ${JSON.stringify(found.id)}`
  throw new SagaValueError(`the database can't tell the ids ${ids} apart, because it ignores trailing spaces`)
}

/** A reason may quote any error message, and PostgreSQL rejects strings that contain NUL. JSON never contains one. */
function storable(text: string): string {
  return text.replaceAll('\0', '\uFFFD')
}

function explainDenied(cause: Error): never {
  if (!isDenied(cause)) throw cause
  throw new SagaTablesError(`the tables of the sagas can't be used: ${cause.message}`, { cause })
}

function written({ count }: { readonly count: number }): void {
  if (count !== 1) throw new NotWritten()
}
