import type { Transaction } from '../../../client/index.ts'
import type { Send } from '../../../databases/sql/index.ts'
import { openDatabaseUrl, type UrlDatabase } from '../../sql-tables/index.ts'
import { SagaOverrideError, SagaTablesError } from '../errors.ts'
import type { StrandedSagas } from '../journal/code-registry.ts'
import { isNote, VERSION_NOTE } from '../journal/notes.ts'
import type { OverrideRow } from '../journal/override-table.ts'
import { SagaJournal } from '../journal/saga-journal.ts'
import type { EventRow, EventState, SagaState, StepRow, StepState } from '../journal/saga-rows.ts'
import { DEFAULT_SAGA_TABLE, unlessMissing } from '../journal/tables.ts'
import { checkName, fromStoredJson, isValue, toStoredJson } from '../json-values.ts'
import { type SagaView, sagaViewOf } from '../saga-view.ts'
import { SagaBrowser } from './saga-browser.ts'
import type { OverrideAuthor, StepOverride } from './step-override.ts'
import { applyOverride, previewOverride } from './step-override.ts'

export interface StoredStep {
  readonly step: string
  readonly state: StepState
  readonly result: unknown
}

export interface StoredEvent {
  readonly event: string
  readonly state: EventState
  /** The event's data, or the timeout message. */
  readonly data: unknown
  /** When it times out. */
  readonly due: Date | undefined
}

/** The audit record of an operator's intervention. */
export interface StoredOverride extends OverrideAuthor {
  readonly step: string
  readonly action: OverrideRow['action']
  readonly at: Date
}

export interface StoredSaga extends SagaView {
  /** The lowest version of the code that may continue it; 0 if any may. */
  readonly version: number
  /** Defined if it is due, and no running process can continue it. */
  readonly stranded: StrandedSagas | undefined
  readonly steps: readonly StoredStep[]
  readonly events: readonly StoredEvent[]
  readonly overrides: readonly StoredOverride[]
}

/**
 * Direct access to the sagas in a database, without the application, for `concordat saga` and the console. Runners
 * notice a change within a second.
 */
export class StoredSagas {
  readonly browser: SagaBrowser
  readonly #journal: SagaJournal
  readonly #database: UrlDatabase

  constructor(database: UrlDatabase, table: string) {
    const { kind, pool, send } = database
    const transaction = (_options: unknown, work: (tx: Transaction) => Promise<unknown>): Promise<unknown> =>
      inTransaction(database, work)
    this.#journal = new SagaJournal({ transaction } as never, { kind, pool, send } as never, table)
    this.#database = database
    this.browser = new SagaBrowser(database, table)
  }

  /** Connects at the first call. @throws DriverMissingError, ResourceMisconfiguredError */
  static async at(url: string, table = DEFAULT_SAGA_TABLE): Promise<StoredSagas> {
    return new StoredSagas(await openDatabaseUrl(url), table)
  }

  async list(state: SagaState | undefined, limit: number): Promise<readonly SagaView[]> {
    const rows = await this.#withTableErrors((send) => this.#journal.operations.list(send, state, limit))
    return rows.map(sagaViewOf)
  }

  /** Returns undefined if no saga has this id. */
  async find(name: string, id: string): Promise<StoredSaga | undefined> {
    const { events, overrides } = this.#journal
    const row = await this.#withTableErrors((send) => this.#journal.find(send, name, id))
    if (row === undefined) return undefined
    const { plainly } = this.#journal
    const [steps, eventRows, overrideRows] = [
      await this.#journal.steps(plainly, row),
      await unlessMissing(events.all(plainly, name, id)),
      await unlessMissing(overrides.of(plainly, name, id)),
    ]
    return {
      ...sagaViewOf(row),
      version: eventRows.find(({ event }) => event === VERSION_NOTE)?.dueMs ?? 0,
      stranded: (await this.#journal.codes.stranded(plainly, row))[0],
      steps: steps.map(({ step, state, result }) => ({ step, state, result: readable(result) })),
      events: eventRows.filter(({ event }) => !isNote(event)).map(eventOf),
      overrides: overrideRows.map(({ atMs, ...rest }) => ({ ...rest, at: new Date(atMs) })),
    }
  }

  stranded(): Promise<readonly StrandedSagas[]> {
    return this.#journal.codes.stranded(this.#database.send)
  }

  /** Call it before `stranded` and the queries of `browser`. @throws SagaTablesError if rows may be hidden from this user */
  assertVisible(): Promise<void> {
    return this.#journal.assertVisible(this.#database.send)
  }

  /** @returns false if the saga is not stuck */
  retry(name: string, id: string, author: OverrideAuthor): Promise<boolean> {
    return this.#audited(name, id, { step: '', action: 'retry', ...author }, (send) =>
      this.#journal.operations.retry(send, name, id),
    )
  }

  /** @returns false if the saga is not running, or is already compensating */
  cancel(name: string, id: string, author: OverrideAuthor): Promise<boolean> {
    return this.#audited(name, id, { step: '', action: 'cancel', ...author }, (send) =>
      this.#journal.operations.cancel(send, name, id, author.reason),
    )
  }

  /**
   * Sends an event, like `SagaDefinition.tell`.
   *
   * @param data JSON; an empty string means `undefined`
   * @param author is recorded with the saga
   * @returns false if the saga has ended, or the event has different data or has timed out
   * @throws SagaValueError
   */
  async tell(name: string, id: string, event: string, data: string, author?: OverrideAuthor): Promise<boolean> {
    checkName('event', event)
    const text = toStoredJson(fromStoredJson(data), `the data of ${event}`)
    const tell = async (send: Send): Promise<boolean> =>
      // An operator who names an unknown saga has probably mistyped its id.
      (await this.#journal.find(send, name, id)) !== undefined && this.#journal.tell(send, name, id, event, text)
    if (author === undefined) return this.#withTableErrors(() => this.#journal.run(tell))
    return this.#audited(name, id, { step: event, action: 'tell', ...author }, tell)
  }

  /** Describes what an override would do, without applying it. @throws SagaOverrideError */
  async preview(name: string, id: string, decision: StepOverride): Promise<string> {
    return (await this.#withTableErrors((send) => previewOverride(this.#journal, send, name, id, decision))).effect
  }

  /** Overrides a step of a stuck saga, and resumes the saga. @throws SagaOverrideError */
  async override(name: string, id: string, decision: StepOverride, author: OverrideAuthor): Promise<void> {
    await this.#withTableErrors(() => applyOverride(this.#journal, name, id, decision, author))
  }

  async close(): Promise<void> {
    await this.#database.close()
  }

  /** Changes a saga, and records who did it and why in the same transaction. */
  #audited(
    name: string,
    id: string,
    record: Omit<OverrideRow, 'atMs'>,
    change: (send: Send) => Promise<boolean>,
  ): Promise<boolean> {
    const { overrides } = this.#journal
    return this.#withTableErrors(async (plainly) => {
      const [hasTable] = await unlessMissing(overrides.of(plainly, name, id).then(() => [true]))
      return this.#journal.runOnce(async (send) => {
        const isChanged = await change(send)
        if (isChanged && hasTable) await overrides.add(send, name, id, record)
        return isChanged
      })
    })
  }

  /** @throws SagaTablesError that quotes the database's error */
  async #withTableErrors<T>(work: (send: Send) => Promise<T>): Promise<T> {
    return this.assertVisible()
      .then(() => work(this.#journal.plainly))
      .catch((cause: Error) => {
        if (cause instanceof SagaOverrideError || cause instanceof SagaTablesError) throw cause
        throw new SagaTablesError(`the tables of the sagas can't be read: ${cause.message || String(cause)}`, { cause })
      })
  }
}

async function inTransaction(database: UrlDatabase, work: (tx: Transaction) => Promise<unknown>): Promise<unknown> {
  const session = await database.session()
  try {
    await session.run('BEGIN')
    const result = await work({ enlist: async () => session.client } as never)
    await session.run('COMMIT')
    return result
  } catch (error) {
    await session.run('ROLLBACK').catch(() => {})
    throw error
  } finally {
    session.release()
  }
}

function eventOf({ event, state, data, dueMs }: EventRow): StoredEvent {
  const due = state === 'awaited' && dueMs !== undefined ? new Date(dueMs) : undefined
  return { event, state, data: readable(data), due }
}

/** A refused step stores its reason instead of a JSON result. */
function readable(text: StepRow['result']): unknown {
  return isValue(text) ? fromStoredJson(text) : text
}
