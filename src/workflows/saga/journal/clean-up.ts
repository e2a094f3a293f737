import type { Clock, Logger } from '../../../base/index.ts'
import type { Send, SqlKind } from '../../../databases/sql/index.ts'
import { type ApplicationTables, deleteByKey, Retention } from '../../sql-tables/index.ts'
import type { SagaTables } from './tables.ts'

/**
 * The end time of a saga is not indexed. So one table scan collects many keys, which are then deleted in small
 * transactions.
 */
const FOUND_MAX = 50_000
const BATCH = 500

/** The maximum interval between passes. Each pass scans the saga table. */
const PASS_MS_MAX = 10 * 60_000

type Key = readonly string[]

/** Deletes the sagas that ended before a cutoff, and the events sent before it to sagas that never began. */
export class CleanUp {
  readonly #journal: ApplicationTables
  readonly #kind: SqlKind
  readonly #tables: SagaTables

  constructor(journal: ApplicationTables, kind: SqlKind, tables: SagaTables) {
    this.#journal = journal
    this.#kind = kind
    this.#tables = tables
  }

  /** The database's clock. */
  async nowMs(): Promise<number> {
    return Number((await this.#find(`SELECT ${this.#tables.now}`))[0]?.[0])
  }

  /** Deletes one batch per iteration, and yields the number of deleted sagas. */
  async *batches(beforeMs: number): AsyncGenerator<number> {
    const { saga, event } = this.#tables
    const isOld = `state IN ('done', 'compensated') AND changed_ms < ${Math.floor(beforeMs)}`
    for await (const keys of this.#inBatches(`SELECT name, id FROM ${saga} WHERE ${isOld}`))
      yield await this.#deleteSagas(keys, isOld)
    const unclaimed = `SELECT name, id, event FROM ${event} e WHERE due_ms < ${Math.floor(beforeMs)}
      AND NOT EXISTS (SELECT 1 FROM ${saga} s WHERE s.name = e.name AND s.id = e.id)`
    for await (const keys of this.#inBatches(unclaimed)) {
      const rows = { table: event, columns: ['name', 'id', 'event'], keys, where: `due_ms < ${Math.floor(beforeMs)}` }
      await this.#journal.runCleanUp((send) => deleteByKey(send, this.#kind, rows))
      yield 0
    }
  }

  async *#inBatches(select: string): AsyncGenerator<readonly Key[]> {
    for (let found = FOUND_MAX; found === FOUND_MAX;) {
      const keys = await this.#find(`${select} LIMIT ${FOUND_MAX}`)
      found = keys.length
      for (let from = 0; from < found; from += BATCH) yield keys.slice(from, from + BATCH)
    }
  }

  async #find(select: string): Promise<readonly Key[]> {
    return (await this.#journal.read((send) => send(select))).rows.map((row) => row.map(String))
  }

  /**
   * Another process may have deleted some of these sagas, and a new saga may have reused one of their ids. Its rows
   * must be kept.
   */
  async #deleteSagas(keys: readonly Key[], isOld: string): Promise<number> {
    const { saga, step, event, override } = this.#tables
    const remove = (send: Send, table: string, where = 'TRUE'): Promise<number> =>
      deleteByKey(send, this.#kind, { table, columns: ['name', 'id'], keys, where })
    try {
      return await this.#journal.runCleanUp(async (send) => {
        const deleted = await remove(send, saga, isOld)
        if (deleted === 0) return 0
        if (deleted < keys.length) throw new PartlyGone()
        for (const table of [step, event, override]) await remove(send, table)
        // A receipt that is left behind would count for the next saga with this id.
        await this.#journal.assertVisible(send)
        return deleted
      })
    } catch (thrown) {
      if (!(thrown instanceof PartlyGone)) throw thrown
      const half = Math.ceil(keys.length / 2)
      return (await this.#deleteSagas(keys.slice(0, half), isOld)) + (await this.#deleteSagas(keys.slice(half), isOld))
    }
  }
}

/** Rolls a batch back, so that its halves can be tried. */
class PartlyGone extends Error {}

/** Deletes sagas in the background, `keepMs` after their end. */
export function sagaRetention(cleanUp: CleanUp, keepMs: number, clock: Clock, logger: Logger): Retention {
  let pass: AsyncGenerator<number> | undefined
  let nextPassMs = 0
  const deleteBatch = async (): Promise<boolean> => {
    if (pass === undefined) {
      if (clock.monotonicMs() < nextPassMs) return false
      nextPassMs = clock.monotonicMs() + Math.min(PASS_MS_MAX, keepMs / 10)
      pass = cleanUp.batches((await cleanUp.nowMs()) - keepMs)
    }
    if ((await pass.next()).done === true) pass = undefined
    return pass !== undefined
  }
  return new Retention({ what: 'ended sagas', keepMs, deleteBatch, clock, logger })
}
