import { type Clock, listSome, toError } from '../../../../base/index.ts'
import {
  type FoundTable,
  findApplicationTables,
  openDatabaseUrl,
  type TableKind,
  type UrlDatabase,
} from '../../../../workflows/sql-tables/index.ts'
import { addressOf, OpenDatabases } from '../../../direct-databases/index.ts'
import type { Lanes } from './observed-journal.ts'
import { SharedRead } from './shared-read.ts'

export interface NamedDatabase {
  readonly name: string
  readonly url: string
}

/** A database that could not be read. */
export interface Unread {
  readonly name: string
  readonly error: string
}

export interface Opened {
  readonly name: string
  readonly pools: Lanes<UrlDatabase>
}

interface Search {
  readonly tables: readonly { readonly opened: Opened; readonly kind: TableKind; readonly table: string }[]
  readonly unread: readonly Unread[]
}

/** Databases that are searched for tables together: a single one, or all of a large server. */
export interface DatabaseGroup {
  readonly name: string
  readonly opened: readonly Opened[]
  /** Never rejects. */
  search(): Promise<Search>
  close(): Promise<unknown>
}

/** An application may create its tables after the console has started. */
const SEARCH_MS = 3_000
const SEARCH_WAIT_MS = 2_000
/** Two slow counts must not delay a list. */
const CONNECTIONS: Lanes<number> = { scans: 3, details: 1, changes: 2 }
/** A page waits for no read longer than this. */
const ANSWER_MS_MAX = 5_000

/** Connects at the first use. @throws DriverMissingError */
export async function openDatabase({ name, url }: NamedDatabase, clock: Clock): Promise<DatabaseGroup> {
  const pools = {
    scans: await openDatabaseUrl(url, CONNECTIONS.scans),
    details: await openDatabaseUrl(url, CONNECTIONS.details),
    changes: await openDatabaseUrl(url, CONNECTIONS.changes),
  }
  const opened = { name, pools }
  // A change must first find its table, so the search of the catalog shares its pool.
  const read = new SharedRead(clock, () => findApplicationTables(pools.changes), SEARCH_MS)
  return {
    name,
    opened: [opened],
    search: async () => searchOf(opened, await read.get(SEARCH_WAIT_MS)),
    close: () => Promise.allSettled(Object.values(pools).map((pool) => pool.close())),
  }
}

/** The databases of one server, which share the connections that a single database has. @throws DriverMissingError */
export async function openLargeServer(databases: readonly NamedDatabase[], clock: Clock): Promise<DatabaseGroup> {
  const { url } = databases[0]!
  const first = await openDatabaseUrl(url)
  await first.close()
  const laneOf = (max: number) =>
    new OpenDatabases({
      ...{ max, clock, waitMs: ANSWER_MS_MAX },
      open: (database: NamedDatabase) => openDatabaseUrl(database.url),
      close: (pool) => pool.close(),
    })
  const lanes = {
    scans: laneOf(CONNECTIONS.scans),
    details: laneOf(CONNECTIONS.details),
    changes: laneOf(CONNECTIONS.changes),
  }
  const opened = databases.map((database): Opened => {
    const on = (lane: keyof typeof lanes): UrlDatabase => onDemand(first.kind, lanes[lane], database)
    return { name: database.name, pools: { scans: on('scans'), details: on('details'), changes: on('changes') } }
  })
  const name = addressOf(url)
  const close = () => Promise.all(Object.values(lanes).map((lane) => lane.close()))
  return { name: `${databases.length} databases on ${name}`, opened, search: searchInTurn(name, opened, clock), close }
}

/** Shows its progress during the first search, and afterwards the last result. */
function searchInTurn(server: string, opened: readonly Opened[], clock: Clock): () => Promise<Search> {
  let done = 0
  let last: Search | undefined
  const searchAll = async (): Promise<void> => {
    const searches: Search[] = []
    const left = opened.values()
    // One connection remains for the pages.
    const searchers = Array.from({ length: CONNECTIONS.scans - 1 }, async () => {
      for (const each of left)
        done = searches.push(searchOf(each, await findApplicationTables(each.pools.scans).catch(toError)))
    })
    await Promise.all(searchers)
    const unread = searches.flatMap((each) => each.unread)
    last = {
      tables: searches.flatMap(({ tables }) => tables).sort((a, b) => a.opened.name.localeCompare(b.opened.name)),
      unread: unread.slice(0, 1).map(({ error }) => ({ name: listSome(unread.map(({ name }) => name).sort()), error })),
    }
  }
  const read = new SharedRead(clock, searchAll, SEARCH_MS)
  return async () => {
    await read.get(last === undefined ? SEARCH_WAIT_MS : 0)
    const progress = `the console has searched ${done} of its ${opened.length} databases so far`
    return last ?? { tables: [], unread: [{ name: server, error: progress }] }
  }
}

function searchOf(opened: Opened, found: readonly FoundTable[] | Error): Search {
  if (found instanceof Error) return { tables: [], unread: [{ name: opened.name, error: found.message }] }
  return { tables: found.map(([kind, table]) => ({ opened, kind, table })), unread: [] }
}

function onDemand(
  kind: UrlDatabase['kind'],
  lane: OpenDatabases<NamedDatabase, UrlDatabase>,
  database: NamedDatabase,
): UrlDatabase {
  const session: UrlDatabase['session'] = () =>
    new Promise((resolve, reject) => {
      const lend = async (pool: UrlDatabase): Promise<void> => {
        const [own, released] = [await pool.session(), Promise.withResolvers<void>()]
        resolve({ ...own, release: () => released.resolve() })
        await released.promise
        own.release()
      }
      lane.use(database, lend).catch(reject)
    })
  const send: UrlDatabase['send'] = (...statement) => lane.use(database, (pool) => pool.send(...statement))
  return { kind, pool: {}, send, session, close: async () => {} }
}
