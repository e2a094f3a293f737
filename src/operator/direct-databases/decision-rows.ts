import { makeTxid, type Txid } from '../../base/index.ts'
import type { OperatedMongodb } from '../../databases/mongodb/index.ts'
import { type DecisionRow, type DecisionStore, parseNames, quoted } from '../../databases/sql/index.ts'
import type { UrlDatabase } from '../../workflows/sql-tables/index.ts'
import type { Database } from './server.ts'

/** The first nine hexadecimal digits of a txid identify a period of this length. */
export const PERIOD_MS = 4_096
/** With the hyphen among them. */
const PREFIX_LENGTH = 10

export type DecisionReader = Pick<OperatedMongodb, 'newestDecisions' | 'countCommits'>

/** Reads the decision table for display. The rows must not be acted on: `Decisions` has the rules. */
export class DecisionRows {
  readonly #reader: DecisionReader
  readonly #store: Pick<DecisionStore, 'transact'>
  readonly #table: string

  constructor(reader: DecisionReader, store: Pick<DecisionStore, 'transact'>, table: string) {
    this.#reader = reader
    this.#store = store
    this.#table = table
  }

  /** The rows of the transactions that began last. Abort rows have no index, so finding them scans the table. */
  async newest(onlyAborted: boolean, limit: number): Promise<readonly DecisionRow[]> {
    await this.#assertReadable()
    return this.#reader.newestDecisions(this.#table, onlyAborted, limit)
  }

  /** The number of commit rows in each period from that of `fromMs` on, by the start of the period. */
  async commitsByPeriod(fromMs: number): Promise<ReadonlyMap<number, number>> {
    await this.#assertReadable()
    const counts = await this.#reader.countCommits(this.#table, fromMs - (fromMs % PERIOD_MS), PREFIX_LENGTH)
    return new Map(counts.map(([prefix, count]) => [Number.parseInt(prefix.replace('-', ''), 16) * PERIOD_MS, count]))
  }

  /** A missing collection, and a table with row-level security, would look empty. */
  async #assertReadable(): Promise<void> {
    await this.#store.transact((tables) => tables.commitRows(undefined, 0, 1))
  }
}

/** @param connection for slow reads, unless the database is a MongoDB */
export function decisionReaderOf(database: Database, connection: UrlDatabase | undefined): DecisionReader {
  if (connection !== undefined) return sqlDecisionReader(connection)
  const read = <T>(work: (reader: DecisionReader) => Promise<T>): Promise<T> =>
    database.server.use(database, (open) => work(open as OperatedMongodb))
  return {
    newestDecisions: (...question) => read((reader) => reader.newestDecisions(...question)),
    countCommits: (...question) => read((reader) => reader.countCommits(...question)),
  }
}

function sqlDecisionReader({ kind, send }: UrlDatabase): DecisionReader {
  return {
    async newestDecisions(table, onlyAborted, limit) {
      const { rows } = await send(`SELECT txid, CASE WHEN committed THEN 1 ELSE 0 END, ${quoted(kind, 'others')}
        FROM ${quoted(kind, table)} ${onlyAborted ? 'WHERE NOT committed' : ''} ORDER BY txid DESC LIMIT ${limit}`)
      return rows.map(([txid, committed, others]) => ({
        txid: String(txid) as Txid,
        isCommitted: Number(committed) === 1,
        others: parseNames(others),
      }))
    },
    async countCommits(table, fromMs, length) {
      const { rows } = await send(`SELECT prefix, count(*) FROM (
        SELECT LEFT(CONCAT(txid), ${length}) AS prefix FROM ${quoted(kind, table)}
        WHERE txid >= '${makeTxid(fromMs, new Uint8Array(10))}' AND committed
      ) found GROUP BY prefix`)
      return rows.map(([prefix, count]) => [String(prefix), Number(count)])
    },
  }
}
