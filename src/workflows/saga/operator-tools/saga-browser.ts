import { quoted, type Value } from '../../../databases/sql/index.ts'
import type { UrlDatabase } from '../../sql-tables/index.ts'
import { DIVERGED, type SagaState, shownState, UNCONFIRMED } from '../journal/saga-rows.ts'
import { type SagaTables, sagaTables } from '../journal/tables.ts'
import { readSagaDetails, type SagaDetails } from './saga-details.ts'

/** A saga in a list. It has no payloads, which may be large. */
export interface SagaHead extends SagaCursor {
  readonly state: SagaState
  readonly problem: string | undefined
  readonly changedMs: number
}

/** The last saga of the previous page. */
export interface SagaCursor {
  readonly name: string
  readonly id: string
  readonly begunMs: number
}

export interface SagaQuery {
  readonly states: readonly SagaState[]
  readonly name?: string | undefined
  /** With a prefix, sagas are ordered by id, so that an exact match comes first. Otherwise the newest come first. */
  readonly idPrefix?: string | undefined
  readonly after?: SagaCursor | undefined
  readonly limit: number
}

export interface StateCount {
  readonly name: string
  readonly state: SagaState
  readonly count: number
}

const PROBLEM_CHARACTERS_MAX = 400
const HEAD = `name, id, state, LEFT(problem, ${PROBLEM_CHARACTERS_MAX}) AS problem, begun_ms, changed_ms`
const NEWEST_FIRST = 'begun_ms DESC, name DESC, id DESC'

/** Part of a WHERE clause, and its values. */
type Condition = readonly [text: string, ...values: Value[]]

/**
 * The console's queries on a journal. They take no locks.
 *
 * Runners need no index on ended sagas, so the schema has none, and lists and counts scan the table. With the optional
 * index of `indexStatement`, a list reads only one page for each state.
 */
export class SagaBrowser {
  readonly #database: UrlDatabase
  readonly #tables: SagaTables
  readonly #table: string
  readonly #index: string

  constructor(database: UrlDatabase, table: string) {
    this.#database = database
    this.#tables = sagaTables(database.kind, table)
    this.#table = table
    this.#index = `${table.split('.').at(-1)}_list`
  }

  /** Creates the optional index without blocking writes. */
  get indexStatement(): string {
    const { kind } = this.#database
    const how = kind === 'postgres' ? 'INDEX CONCURRENTLY' : 'INDEX'
    return `CREATE ${how} ${quoted(kind, this.#index)} ON ${this.#tables.saga} (state, begun_ms, name, id)`
  }

  async hasIndex(): Promise<boolean> {
    const { kind, send } = this.#database
    const found =
      kind === 'postgres'
        ? send(
            'SELECT 1 FROM pg_index WHERE indexrelid = to_regclass(?) AND indisvalid',
            quoted(kind, `${this.#table}_list`),
          )
        : send(
            'SELECT 1 FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = DATABASE() AND INDEX_NAME = ?',
            this.#index,
          )
    return (await found).rows.length > 0
  }

  async counts(states: readonly SagaState[]): Promise<readonly StateCount[]> {
    const text = `SELECT name, state, count(*) FROM ${this.#tables.saga} WHERE ${isIn(storedStates(states))} GROUP BY name, state`
    const { rows } = await this.#database.send(text)
    return rows.map(([name, state, count]) => ({ name: String(name), state: shownState(state), count: Number(count) }))
  }

  async list(query: SagaQuery): Promise<readonly SagaHead[]> {
    const { idPrefix, name, after, limit } = query
    const states = storedStates(query.states)
    if (idPrefix !== undefined) return this.#search(query, idPrefix)
    const shared: Condition[] = name === undefined ? [] : [['name = ?', name]]
    if (after !== undefined) {
      const earlier = `begun_ms <= ${after.begunMs} AND (begun_ms < ${after.begunMs} OR name < ? OR (name = ? AND id < ?))`
      shared.push([earlier, after.name, after.name, after.id])
    }
    const parts = (await this.hasIndex()) ? states.map((state) => `state = '${state}'`) : [isIn(states)]
    return this.#merge(
      parts.map((part) => [[part], ...shared]),
      NEWEST_FIRST,
      limit,
    )
  }

  details(name: string, id: string): Promise<SagaDetails | undefined> {
    return readSagaDetails(this.#database.send, this.#tables, name, id)
  }

  /** The primary key begins with the name, so this reads one range of it for each name. */
  async #search({ states, name, after, limit }: SagaQuery, prefix: string): Promise<readonly SagaHead[]> {
    const shared: Condition[] = [
      ["id >= ? AND id LIKE ? ESCAPE '!'", prefix, `${prefix.replace(/[!%_]/g, '!$&')}%`],
      [isIn(storedStates(states))],
    ]
    if (after !== undefined) shared.push(['id >= ? AND (id > ? OR name > ?)', after.id, after.id, after.name])
    const names = name === undefined ? await this.#names() : [name]
    return this.#merge(
      names.map((each) => [['name = ?', each], ...shared]),
      'id, name',
      limit,
    )
  }

  /** One index lookup for each name; DISTINCT would read the whole index. */
  async #names(): Promise<readonly string[]> {
    const names: string[] = []
    const text = `SELECT name FROM ${this.#tables.saga} WHERE name > ? ORDER BY name LIMIT 1`
    for (;;) {
      const [row] = (await this.#database.send(text, names.at(-1) ?? '\x01')).rows
      if (row === undefined) return names
      names.push(String(row[0]))
    }
  }

  /** The first rows of several ranges, each of which an index can deliver in order. */
  async #merge(ranges: readonly (readonly Condition[])[], order: string, limit: number): Promise<readonly SagaHead[]> {
    if (ranges.length === 0) return []
    const first = `ORDER BY ${order} LIMIT ${limit}`
    const selects = ranges.map((conditions) => {
      return `(SELECT ${HEAD} FROM ${this.#tables.saga} WHERE ${conditions.map(([text]) => text).join(' AND ')} ${first})`
    })
    const values = ranges.flat().flatMap(([, ...each]) => each)
    const { rows } = await this.#database.send(
      `SELECT * FROM (${selects.join(' UNION ALL ')}) found ${first}`,
      ...values,
    )
    return rows.map(([name, id, state, problem, begunMs, changedMs]) => ({
      name: String(name),
      id: String(id),
      state: shownState(state),
      problem: problem === null ? undefined : String(problem),
      begunMs: Number(begunMs),
      changedMs: Number(changedMs),
    }))
  }
}

function storedStates(states: readonly SagaState[]): readonly string[] {
  return states.flatMap((state) => (state === 'stuck' ? [state, UNCONFIRMED, DIVERGED] : [state]))
}

function isIn(states: readonly string[]): string {
  return `state IN (${states.map((state) => `'${state}'`).join(', ')})`
}
