import { Sampler, TrustedTime, toError } from '../../base/index.ts'
import type { LocalDatabase } from '../../databases/local/index.ts'
import type { Dialect } from './dialect.ts'
import type { JournalOwner } from './service-journal.ts'

export interface SqlJournalParts<Sql = unknown> {
  readonly database: LocalDatabase<Sql>
  readonly dialect: Dialect
  readonly owner: JournalOwner
  /** Time limit of a local transaction. */
  readonly localMs: number
  /** How long to remember ended branches. */
  readonly keepMs: number
}

const ROUND_MS = 60_000
/** Limit of rows per DELETE, because large deletes hold locks for long. */
const BATCH_ROWS = 1_000
/** Limit of DELETEs per round; the next round continues. */
const BATCHES_MAX = 200

/**
 * Removes the rows of branches that ended long ago. A watermark in `…_meta` still keeps late calls out: a branch
 * without a row whose txid is not newer than the watermark has ended. The watermark never follows a clock that is ahead
 * (see TrustedTime). If an earlier release did so and left it in the future, correct() moves it back.
 *
 * A round first deletes rows before the current watermark and then raises it. So a reader that finds no row always
 * finds a watermark that covers it.
 */
export class JournalPruner extends Sampler {
  /** Selects the watermark (`forgotten_ms`), the `version` and the database's time. */
  readonly selectMeta: string
  readonly #parts: SqlJournalParts
  #time: TrustedTime | undefined

  constructor(parts: SqlJournalParts) {
    super(parts.owner.clock, ROUND_MS)
    this.#parts = parts
    this.selectMeta = `SELECT forgotten_ms, version, ${parts.dialect.now} AS now_ms FROM ${parts.dialect.names.meta} WHERE one = 1`
  }

  /** Runs one round. Never rejects; the next round continues after an error. */
  async sample(): Promise<void> {
    try {
      if (await this.correct()) return
      const { watermarkMs, databaseMs } = await this.#read()
      const beforeMs = this.#nowMs(databaseMs, watermarkMs) - this.#parts.keepMs
      for (const state of ['readOnly', 'committed', 'aborted', 'unknown'])
        await this.#delete(state, beforeMs, watermarkMs)
      await this.#raise(beforeMs)
    } catch (thrown) {
      this.#parts.owner.logger.warn(
        { err: toError(thrown) },
        'old rows of the journal could not be removed; the next round tries again',
      )
    }
  }

  /** Combines the clocks of the database and this machine, and trusts neither if it jumps ahead. */
  #nowMs(databaseMs: number, watermarkMs: number): number {
    const { owner, keepMs } = this.#parts
    this.#time ??= new TrustedTime(owner.clock, watermarkMs > 0 ? watermarkMs + keepMs : undefined)
    this.#time.observe(databaseMs)
    return this.#time.nowMs() ?? databaseMs
  }

  /**
   * Moves a watermark from the future back to the present. It then still covers everything that was deleted, but no
   * longer transactions that begin now.
   *
   * @returns whether it was moved
   */
  async correct(): Promise<boolean> {
    const { database, dialect, owner, localMs } = this.#parts
    const { watermarkMs, databaseMs } = await this.#read()
    // Use the later clock: one that is behind would move the watermark back too far.
    const nowMs = Math.floor(Math.max(databaseMs, owner.clock.wallMs())) - 1
    if (watermarkMs <= nowMs) return false
    const { meta } = dialect.names
    await database.run(
      [`UPDATE ${meta} SET forgotten_ms = ${nowMs} WHERE one = 1 AND forgotten_ms = ${watermarkMs}`],
      localMs,
    )
    owner.logger.warn(
      { aheadMs: watermarkMs - nowMs },
      'the journal refused new transactions because a clock had been ahead; this is now corrected',
    )
    return true
  }

  async #read(): Promise<{ readonly watermarkMs: number; readonly databaseMs: number }> {
    const { database, localMs } = this.#parts
    const [row] = await database.run([this.selectMeta], localMs)
    return { watermarkMs: Number(row?.forgotten_ms ?? 0), databaseMs: Number(row?.now_ms ?? 0) }
  }

  async #delete(state: string, beforeMs: number, watermarkMs: number): Promise<void> {
    const { database, dialect, owner, localMs } = this.#parts
    const { table } = dialect.names
    for (let batch = 0; batch < BATCHES_MAX; batch++) {
      const rows = await database.run(
        [
          `SELECT gid FROM ${table} WHERE participant = '${owner.name}' AND state = '${state}'
            AND changed_ms < ${beforeMs} AND txid_ms <= ${watermarkMs} ORDER BY changed_ms LIMIT ${BATCH_ROWS}`,
        ],
        localMs,
      )
      if (rows.length === 0) return
      const gids = rows.map(({ gid }) => `'${String(gid)}'`).join(', ')
      await database.run([`DELETE FROM ${table} WHERE gid IN (${gids}) AND state = '${state}'`], localMs)
      if (rows.length < BATCH_ROWS) return
    }
  }

  async #raise(toMs: number): Promise<void> {
    const { database, dialect, localMs } = this.#parts
    const { meta } = dialect.names
    await database.run(
      [`UPDATE ${meta} SET forgotten_ms = GREATEST(forgotten_ms, ${Math.floor(toMs)}) WHERE one = 1`],
      localMs,
    )
  }
}
