import type { Clock } from '../../../../base/index.ts'
import { type OutboxStatus, StoredOutbox } from '../../../../workflows/messages/index.ts'
import { StoredSagas } from '../../../../workflows/saga/index.ts'
import type { TableKind, UrlDatabase } from '../../../../workflows/sql-tables/index.ts'
import { groupByServer, OPEN_MAX } from '../../../direct-databases/index.ts'
import {
  type DatabaseGroup,
  type NamedDatabase,
  type Opened,
  openDatabase,
  openLargeServer,
  type Unread,
} from './database-groups.ts'
import { ObservedJournal } from './observed-journal.ts'
import { SharedRead } from './shared-read.ts'

export type { Unread }

export interface ObservedOutbox {
  readonly database: string
  readonly table: string
  readonly status: SharedRead<OutboxStatus>
}

interface DecisionTable {
  readonly database: string
  readonly table: string
}

/** Concordat's tables in the application's databases. */
export interface FoundTables {
  readonly journals: readonly ObservedJournal[]
  readonly outboxes: readonly ObservedOutbox[]
  readonly decisionTables: readonly DecisionTable[]
  readonly unread: readonly Unread[]
}

/** The databases whose sagas and outboxes the console shows. They are queried only while a page is open. */
export class ApplicationDatabases {
  readonly #groups: readonly DatabaseGroup[]
  readonly #clock: Clock
  readonly #journals = new Map<string, ObservedJournal>()
  readonly #outboxes = new Map<string, ObservedOutbox>()

  private constructor(groups: readonly DatabaseGroup[], clock: Clock) {
    this.#groups = groups
    this.#clock = clock
  }

  /** Connects at the first use. @throws DriverMissingError */
  static async open(databases: readonly NamedDatabase[], clock: Clock): Promise<ApplicationDatabases> {
    const opening = groupByServer(databases).flatMap((own) =>
      own.length > OPEN_MAX ? openLargeServer(own, clock) : own.map((each) => openDatabase(each, clock)),
    )
    return new ApplicationDatabases(await Promise.all(opening), clock)
  }

  get names(): readonly string[] {
    return this.#groups.map(({ name }) => name)
  }

  /** For slow reads. */
  connectionTo(database: string): UrlDatabase | undefined {
    return this.#groups.flatMap(({ opened }) => opened).find(({ name }) => name === database)?.pools.scans
  }

  async find(): Promise<FoundTables> {
    const all = await Promise.all(this.#groups.map((group) => group.search()))
    const found = all.flatMap(({ tables }) => tables)
    const each = <T>(wanted: TableKind, make: (opened: Opened, table: string) => T): readonly T[] =>
      found.filter(({ kind }) => kind === wanted).map(({ opened, table }) => make(opened, table))
    return {
      journals: each('saga', (opened, table) => this.#journalOf(opened, table)),
      outboxes: each('outbox', (opened, table) => this.#outboxOf(opened, table)),
      decisionTables: each('decision', ({ name }, table) => ({ database: name, table })),
      unread: all.flatMap(({ unread }) => unread),
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#groups.map((group) => group.close()))
  }

  #journalOf({ name, pools }: Opened, table: string): ObservedJournal {
    return this.#journals.getOrInsertComputed(`${name}/${table}`, () => {
      const on = (pool: UrlDatabase): StoredSagas => new StoredSagas(pool, table)
      const stored = { scans: on(pools.scans), details: on(pools.details), changes: on(pools.changes) }
      return new ObservedJournal(name, table, stored, this.#clock)
    })
  }

  #outboxOf({ name, pools }: Opened, table: string): ObservedOutbox {
    return this.#outboxes.getOrInsertComputed(`${name}/${table}`, () => {
      const stored = new StoredOutbox(pools.scans, table)
      return { database: name, table, status: new SharedRead(this.#clock, () => stored.status()) }
    })
  }
}
