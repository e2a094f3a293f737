import { makeTxid, type Txid } from '../../base/index.ts'
import { type DecisionRow, parseNames, quoted } from '../../databases/sql/index.ts'
import type { UrlDatabase } from '../../workflows/sql-tables/index.ts'

/** The first nine hexadecimal digits of a txid identify a period of this length. */
export const PERIOD_MS = 4_096

/** Reads the decision table for display. The rows must not be acted on: `Decisions` has the rules. */
export class DecisionRows {
  readonly #database: UrlDatabase
  readonly #table: string

  constructor(database: UrlDatabase, table: string) {
    this.#database = database
    this.#table = quoted(database.kind, table)
  }

  /** The rows of the transactions that began last. Abort rows have no index, so finding them scans the table. */
  async newest(onlyAborted: boolean, limit: number): Promise<readonly DecisionRow[]> {
    const { kind, send } = this.#database
    const { rows } = await send(`SELECT txid, CASE WHEN committed THEN 1 ELSE 0 END, ${quoted(kind, 'others')}
      FROM ${this.#table} ${onlyAborted ? 'WHERE NOT committed' : ''} ORDER BY txid DESC LIMIT ${limit}`)
    return rows.map(([txid, committed, others]) => ({
      txid: String(txid) as Txid,
      isCommitted: Number(committed) === 1,
      others: parseNames(others),
    }))
  }

  /** The number of commit rows in each period from that of `fromMs` on, by the start of the period. */
  async commitsByPeriod(fromMs: number): Promise<ReadonlyMap<number, number>> {
    const first = makeTxid(fromMs - (fromMs % PERIOD_MS), new Uint8Array(10))
    const { rows } = await this.#database.send(`SELECT prefix, count(*) FROM (
      SELECT LEFT(CONCAT(txid), 10) AS prefix FROM ${this.#table} WHERE txid >= '${first}' AND committed
    ) found GROUP BY prefix`)
    const startOf = (prefix: unknown): number => Number.parseInt(String(prefix).replace('-', ''), 16) * PERIOD_MS
    return new Map(rows.map(([prefix, count]) => [startOf(prefix), Number(count)]))
  }
}
