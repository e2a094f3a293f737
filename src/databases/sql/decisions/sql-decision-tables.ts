import { type IssuerId, makeTxid, type Txid } from '../../../base/index.ts'
import type { Claim } from '../../../protocol/index.ts'
import { nowOf, quoted, type SqlKind } from '../tables/dialect.ts'
import {
  type DecisionRow,
  type DecisionTables,
  DecisionTablesError,
  type History,
  type StoredClaim,
  type StoreState,
} from './decision-store.ts'

/** The version of the tables' format. A release refuses any other. */
export const VERSION = 1

type Row = Readonly<Record<string, unknown>>

/** Sends a statement without parameters. Every value in these statements is a number or plain ASCII without quotes. */
export type Query = (sql: string) => Promise<readonly Row[]>

/** Quoted. */
export interface TableNames {
  readonly decision: string
  readonly claim: string
  readonly meta: string
}

export type TablesProblem = 'missing' | 'denied' | 'hidden' | 'lockTimeout'

/** What differs between SQL databases. */
export interface DecisionDialect<Session = never> {
  readonly kind: SqlKind
  /** An expression for a random UUID. */
  readonly randomId: string
  /** CREATE TABLE statements that can be repeated. */
  readonly schema: (names: TableNames) => readonly string[]
  /**
   * The quoted schema in which a session finds the table; undefined if it does not exist. Called outside of transactions.
   *
   * @param visible the tables of which the user must see every row
   */
  locate(query: Query, table: string, visible: readonly string[]): Promise<string | undefined>
  create(query: Query, statements: readonly string[]): Promise<void>
  /** Begins a transaction with a short lock timeout and a durable commit. A statement in it fails if rows of `visible` may be hidden. */
  begin(query: Query, session: Session, visible: readonly string[]): Promise<void>
  /** A SELECT list for the meta table with the columns `server`, `tables` and `timeline` of a `StoreState`. */
  identity(names: TableNames): string
  /** For servers whose own timeline can return. Runs when `identity` has a column `has_moved` that is 1. */
  countMove?(names: TableNames): string
  /** Continues an INSERT. */
  onConflict(key: string, assignments: string): string
  /** The table in an INSERT, and the name by which the assignments of `onConflict` refer to the existing row. */
  aliased(table: string): { readonly into: string; readonly existing: string }
  deleteCommitRows(table: string, txids: readonly Txid[]): string
  deleteClaims(table: string, claims: readonly Claim[]): string
  problemOf(error: unknown): TablesProblem | undefined
  isRunning(query: Query, txid: Txid): Promise<boolean>
}

/** The statements of one transaction on the decision tables. */
export class SqlDecisionTables implements DecisionTables {
  readonly #resource: string
  readonly #query: Query
  readonly #dialect: DecisionDialect
  readonly #names: TableNames
  /** The column's name, which is reserved in MariaDB with `sql_mode = ORACLE`. */
  readonly #others: string

  constructor(resource: string, query: Query, dialect: DecisionDialect, names: TableNames) {
    this.#resource = resource
    this.#query = query
    this.#dialect = dialect
    this.#names = names
    this.#others = quoted(dialect.kind, 'others')
  }

  async state(): Promise<StoreState> {
    const identity = this.#dialect.identity(this.#names)
    const [row] = await this.#query(`SELECT version, watermark_ms, ${identity} FROM ${this.#names.meta} LIMIT 1`)
    if (row === undefined) throw new DecisionTablesError(this.#resource, `${this.#names.meta} is empty`)
    if (Number(row.version) !== VERSION) {
      const what = `they have version ${String(row.version)}, and this release needs version ${VERSION}`
      throw new DecisionTablesError(this.#resource, what)
    }
    const count = Number(row.has_moved) === 1 ? this.#dialect.countMove?.(this.#names) : undefined
    if (count !== undefined) await this.#query(count)
    const history = { tables: String(row.tables), timeline: String(row.timeline) }
    return { server: String(row.server), history, watermarkMs: Number(row.watermark_ms) }
  }

  async read(txid: Txid): Promise<DecisionRow | undefined> {
    return (await this.#decisions(`txid = '${txid}' LIMIT 1`))[0]
  }

  isRunning(txid: Txid): Promise<boolean> {
    return this.#dialect.isRunning(this.#query, txid)
  }

  async lock(txid: Txid, isProven = false): Promise<'commit' | 'abort' | 'locked'> {
    const { into, existing } = this.#dialect.aliased(this.#names.decision)
    const others = this.#others
    const mark = `, ${others} = CASE WHEN ${existing}.committed THEN ${existing}.${others} ELSE '${MARK}' END`
    const conflict = this.#dialect.onConflict('txid', `asked = ${existing}.asked + 1${isProven ? mark : ''}`)
    try {
      await this.#query(
        `INSERT INTO ${into} (txid, committed, ${others}, asked) VALUES ('${txid}', false, '${isProven ? MARK : ''}', 1) ${conflict}`,
      )
    } catch (error) {
      if (this.#dialect.problemOf(error) === 'lockTimeout') return 'locked'
      throw error
    }
    const row = await this.read(txid)
    if (row === undefined) throw new DecisionTablesError(this.#resource, 'a trigger or a policy hides a new row')
    return row.isCommitted ? 'commit' : 'abort'
  }

  commitRows(after: Txid | undefined, beforeMs: number, limit: number): Promise<readonly DecisionRow[]> {
    const from = after === undefined ? '' : `txid > '${after}' AND `
    const before = makeTxid(Math.max(0, beforeMs), new Uint8Array(10))
    return this.#decisions(`${from}txid < '${before}' AND committed ORDER BY txid LIMIT ${limit}`)
  }

  async deleteCommitRows(txids: readonly Txid[]): Promise<void> {
    await this.#query(this.#dialect.deleteCommitRows(this.#names.decision, txids))
  }

  async raiseWatermark(beforeMs: number): Promise<void> {
    await this.#query(`UPDATE ${this.#names.meta} SET watermark_ms = GREATEST(watermark_ms, ${beforeMs}) WHERE one = 1`)
  }

  async takeTurn(everyMs: number): Promise<boolean> {
    const { meta } = this.#names
    const now = nowOf(this.#dialect.kind)
    // ABS, because the server's clock may have been set back.
    const due = await this.#query(
      `SELECT 1 FROM ${meta} WHERE one = 1 AND ABS(${now} - cleaned_ms) >= ${everyMs} LIMIT 1`,
    )
    if (due.length > 0) await this.#query(`UPDATE ${meta} SET cleaned_ms = ${now} WHERE one = 1`)
    return due.length > 0
  }

  claimsOf(issuer: IssuerId): Promise<readonly StoredClaim[]> {
    return this.#claims(`issuer = ${issuer} ORDER BY from_ms DESC LIMIT ${CLAIMS_OF_ISSUER_MAX}`)
  }

  async putClaim({ issuer, fromMs, beforeMs, history, others }: StoredClaim): Promise<void> {
    const { into, existing } = this.#dialect.aliased(this.#names.claim)
    const conflict = this.#dialect.onConflict(
      'issuer, from_ms',
      `before_ms = GREATEST(${existing}.before_ms, ${beforeMs})`,
    )
    const values = `${issuer}, ${fromMs}, ${beforeMs}, '${formatHistory(history)}', '${formatNames(others)}'`
    await this.#query(
      `INSERT INTO ${into} (issuer, from_ms, before_ms, history, ${this.#others}) VALUES (${values}) ${conflict}`,
    )
  }

  endedClaims(after: IssuerId | undefined, beforeMs: number, limit: number): Promise<readonly StoredClaim[]> {
    return this.#claims(`issuer > ${after ?? -1} AND before_ms < ${beforeMs} ORDER BY issuer LIMIT ${limit}`)
  }

  async deleteClaims(claims: readonly Claim[]): Promise<void> {
    await this.#query(this.#dialect.deleteClaims(this.#names.claim, claims))
  }

  async adoptClaims(history: History): Promise<void> {
    const text = formatHistory(history)
    await this.#query(`UPDATE ${this.#names.claim} SET history = '${text}' WHERE issuer >= 0 AND history <> '${text}'`)
  }

  async #decisions(where: string): Promise<readonly DecisionRow[]> {
    const rows = await this.#query(
      `SELECT txid, committed, ${this.#others} FROM ${this.#names.decision} WHERE ${where}`,
    )
    return rows.map(({ txid, committed, others }) => ({
      txid: String(txid) as Txid,
      isCommitted: this.#flagOf(committed),
      others: parseNames(others),
      ...marksOf(String(others ?? '')),
    }))
  }

  /** P1: an unknown value must not turn a commit row into an abort row. */
  #flagOf(value: unknown): boolean {
    if (value === true || value === 1) return true
    if (value === false || value === 0) return false
    throw new DecisionTablesError(this.#resource, `the column committed has the unknown value ${String(value)}`)
  }

  async #claims(where: string): Promise<readonly StoredClaim[]> {
    const rows = await this.#query(
      `SELECT issuer, from_ms, before_ms, history, ${this.#others} FROM ${this.#names.claim} WHERE ${where}`,
    )
    return rows.map((row) => {
      const [tables = '', timeline = ''] = String(row.history).split(' ')
      const span = { fromMs: Number(row.from_ms), beforeMs: Number(row.before_ms) }
      return {
        issuer: Number(row.issuer) as IssuerId,
        ...span,
        history: { tables, timeline },
        others: parseNames(row.others),
      }
    })
  }
}

/** An issuer gets a further claim only at a failover or a restore. */
const CLAIMS_OF_ISSUER_MAX = 1_000

function formatHistory({ tables, timeline }: History): string {
  return `${tables} ${timeline}`
}

/** An extra comma, which earlier releases ignore. It follows each witnessed name of a commit row, and is all of a proven abort row. */
const MARK = ','

/** Percent-encoded and separated by commas, so that no character set or SQL mode can change them. */
export function formatNames(names: readonly string[], marked?: readonly string[]): string {
  return names
    .map((name) => `${encodeURIComponent(name).replaceAll("'", '%27')}${marked?.includes(name) ? MARK : ''}`)
    .join(',')
}

function marksOf(text: string): Pick<DecisionRow, 'witnessed' | 'isProven'> {
  if (text === MARK) return { isProven: true }
  const witnessed = text.split(',').filter((_, at, all) => all[at + 1] === '')
  return witnessed.length === 0 ? {} : { witnessed: witnessed.map(decodeURIComponent) }
}

/** MySQL with `sql_mode = EMPTY_STRING_IS_NULL` stores no empty string. */
export function parseNames(text: unknown): readonly string[] {
  return String(text ?? '')
    .split(',')
    .filter(Boolean)
    .map(decodeURIComponent)
}
