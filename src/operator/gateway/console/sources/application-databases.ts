import type { Clock } from '../../../../base/index.ts'
import { type OutboxStatus, StoredOutbox } from '../../../../workflows/messages/index.ts'
import { StoredSagas } from '../../../../workflows/saga/index.ts'
import {
  type FoundTable,
  findApplicationTables,
  openDatabaseUrl,
  type TableKind,
  type UrlDatabase,
} from '../../../../workflows/sql-tables/index.ts'
import { type Lanes, ObservedJournal } from './observed-journal.ts'
import { SharedRead } from './shared-read.ts'

export interface NamedDatabase {
  readonly name: string
  readonly url: string
}

export interface ObservedOutbox {
  readonly database: string
  readonly table: string
  readonly status: SharedRead<OutboxStatus>
}

export interface DecisionTable {
  readonly database: string
  readonly table: string
}

/** A database that could not be read. */
export interface Unread {
  readonly name: string
  readonly error: string
}

/** Concordat's tables in the application's databases. */
export interface FoundTables {
  readonly journals: readonly ObservedJournal[]
  readonly outboxes: readonly ObservedOutbox[]
  readonly decisionTables: readonly DecisionTable[]
  readonly unread: readonly Unread[]
}

/** An application may create its tables after the console has started. */
const SEARCH_MS = 3_000
const SEARCH_WAIT_MS = 2_000

interface Opened {
  readonly name: string
  readonly pools: Lanes<UrlDatabase>
  readonly tables: SharedRead<readonly FoundTable[]>
}

/** The databases whose sagas and outboxes the console shows. They are queried only while a page is open. */
export class ApplicationDatabases {
  readonly #opened: readonly Opened[]
  readonly #clock: Clock
  readonly #journals = new Map<string, ObservedJournal>()
  readonly #outboxes = new Map<string, ObservedOutbox>()

  private constructor(opened: readonly Opened[], clock: Clock) {
    this.#opened = opened
    this.#clock = clock
  }

  /** Connects at the first use. @throws DriverMissingError */
  static async open(databases: readonly NamedDatabase[], clock: Clock): Promise<ApplicationDatabases> {
    const opening = databases.map(async ({ name, url }): Promise<Opened> => {
      const pools = {
        // Two slow counts must not delay a list.
        scans: await openDatabaseUrl(url, 3),
        details: await openDatabaseUrl(url, 1),
        // A change must first find its table, so the search of the catalog shares its pool.
        changes: await openDatabaseUrl(url, 2),
      }
      return { name, pools, tables: new SharedRead(clock, () => findApplicationTables(pools.changes), SEARCH_MS) }
    })
    return new ApplicationDatabases(await Promise.all(opening), clock)
  }

  get names(): readonly string[] {
    return this.#opened.map(({ name }) => name)
  }

  /** For slow reads. */
  connectionTo(database: string): UrlDatabase | undefined {
    return this.#opened.find(({ name }) => name === database)?.pools.scans
  }

  async find(): Promise<FoundTables> {
    const all = await Promise.all(
      this.#opened.map(async (opened) => ({ ...opened, found: await opened.tables.get(SEARCH_WAIT_MS) })),
    )
    const each = <T>(wanted: TableKind, make: (opened: Opened, table: string) => T): readonly T[] =>
      all.flatMap(({ found, ...opened }) =>
        found instanceof Error ? [] : found.filter(([kind]) => kind === wanted).map(([, table]) => make(opened, table)),
      )
    return {
      journals: each('saga', (opened, table) => this.#journalOf(opened, table)),
      outboxes: each('outbox', (opened, table) => this.#outboxOf(opened, table)),
      decisionTables: each('decision', ({ name }, table) => ({ database: name, table })),
      unread: all.flatMap(({ name, found }) => (found instanceof Error ? [{ name, error: found.message }] : [])),
    }
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#opened.flatMap(({ pools }) => Object.values(pools).map((pool) => pool.close())))
  }

  #journalOf({ name, pools }: Opened, table: string): ObservedJournal {
    return kept(this.#journals, `${name}/${table}`, () => {
      const on = (pool: UrlDatabase): StoredSagas => new StoredSagas(pool, table)
      const stored = { scans: on(pools.scans), details: on(pools.details), changes: on(pools.changes) }
      return new ObservedJournal(name, table, stored, this.#clock)
    })
  }

  #outboxOf({ name, pools }: Opened, table: string): ObservedOutbox {
    return kept(this.#outboxes, `${name}/${table}`, () => {
      const stored = new StoredOutbox(pools.scans, table)
      return { database: name, table, status: new SharedRead(this.#clock, () => stored.status()) }
    })
  }
}

function kept<T>(map: Map<string, T>, key: string, make: () => T): T {
  if (!map.has(key)) map.set(key, make())
  return map.get(key)!
}
