import type { Readable } from 'node:stream'
import type { DetachedChange, EntityForm, Memory, Style, UnsentForm } from '../program.ts'

/** Drivers and ORMs are used here as JavaScript programs use them: patched, extended, and across versions. */
// biome-ignore lint/suspicious/noExplicitAny: see above
export type Untyped = any

/** A row of `bookings`. `who` is the tag of the program that writes it. */
export interface Row {
  readonly id: number
  readonly who: string
}

/** The oracle ignores a row until an update has replaced this value of `who`. */
export const BLANK = 'blank'

export type Work = (client: Client) => Promise<void>

/** Anything that sends statements: a pool, a connection, an ORM, or the handle of a transaction. */
export interface Client {
  /** The library's own object. */
  readonly handle: Untyped
  /** The instance of Sequelize, the connection of Mongoose, or the `MongoClient`. Their `handle` is only a transaction or a session. */
  readonly root?: Untyped
  /** @param permitAbort called if the write is made in a way that Concordat may refuse */
  insert(row: Row, style: Style, permitAbort?: () => void): PromiseLike<unknown>
  sql(text: string): PromiseLike<unknown>
  /** Sends SQL without passing it to the driver as a string. */
  opaque?: ((text: string) => PromiseLike<unknown>) | undefined
  /** Makes an insert that is sent only when it is awaited. */
  lazy?: ((row: Row, form: UnsentForm) => PromiseLike<unknown>) | undefined
  /** Closes a cursor before its end, and calls `closed` from the callback. */
  closeCursor?: ((closed: () => Promise<void>) => Promise<unknown>) | undefined
  /** Reads `CURSOR_SQL`, and awaits `each` for every row. */
  cursor?: ((each: () => Promise<void>, hasCallback: boolean) => Promise<unknown>) | undefined
  /** Reads the first of several batches. @returns a function that closes the cursor */
  openCursor?: (() => Promise<() => Promise<unknown>>) | undefined
  /** Sends SQL with one placeholder. */
  withValue?: ((text: string, value: unknown) => Promise<unknown>) | undefined
  /** Streams a result, and closes the stream before the last row. @param head precedes the SELECT */
  firstRow?: ((head: string) => Promise<unknown>) | undefined
  /** Streams a result whose last row takes a minute. */
  slowStream?: (() => Readable) | undefined
  /** Reads one value with a type parser. */
  parse?: ((parser: () => void) => PromiseLike<unknown>) | undefined
  /** Inserts a row with LOAD DATA, from a stream that first awaits `onRead`. */
  load?: ((row: Row, onRead: () => Promise<void>) => Promise<unknown>) | undefined
  /** Creates an object of the ORM with an empty JSON value and a date at the epoch. */
  newCart?: (() => { readonly rows: Row[]; readonly due: Date }) | undefined
  /** Queues an insert until the next flush. */
  persist?: ((row: Row) => unknown) | undefined
  /** Prepares the update of a blank row, and resolves to a function that sends it. `key` is the same in each attempt. */
  edit?:
    | ((row: Row, key: { readonly isSaved: boolean; readonly isKept?: boolean }) => Promise<() => Promise<unknown>>)
    | undefined
  /** Makes a subscriber await `listener` at the next rollback of this handle. */
  onRollback?: ((listener: () => Promise<unknown>) => void) | undefined
  /** The same before its commit. */
  beforeCommit?: ((listener: () => PromiseLike<unknown>) => void) | undefined
  /** Calls `work` as a method of typeorm-transactional with these options. */
  method?: ((options: object, work: Work) => Promise<unknown>) | undefined
  /** Saves a row on a new query runner. A listener awaits `afterInsert`, which gets that runner. */
  saveOnRunner?: ((row: Row, afterInsert: Work) => Promise<unknown>) | undefined
  /** Inserts a row unless it exists, and tolerates a faster rival. */
  findOrCreate?: ((row: Row) => Promise<unknown>) | undefined
  /** Creates an unsaved object of the ORM. */
  newEntity?: (() => Entity) | undefined
  /** The same for a stored object that `set` loads. */
  newStored?: ((form: EntityForm) => Entity) | undefined
  /** The same for an object that is loaded already, and whose `set` does not call the ORM. */
  newLoaded?: ((id: number) => Entity) | undefined
  /** Loads a blank row. @returns a function that gives it its value, and flushes */
  keep?: ((row: Row, change: DetachedChange) => Promise<() => Promise<unknown>>) | undefined
  /** Creates an `EntityManager` that remembers rows in this way. */
  newManager?: ((memory: Memory) => Manager) | undefined
  /** The library's own API for a transaction or, on the handle of one, for a savepoint. */
  transaction?: ((work: Work) => PromiseLike<unknown>) | undefined
}

export interface Entity {
  set(row: Row): void
  /** Does nothing unless the object has a row. */
  readonly save: () => Promise<unknown>
}

export interface Manager {
  remember(row: Row): Promise<unknown>
  /** Resolves to null if there is no such row. */
  find(id: number): Promise<unknown>
  save(row: Row): Promise<unknown>
}

export interface Connection extends Client {
  release(): void
}

/** Translates between a driver and `Client`. */
export interface Driver {
  createPool(url: string, size: number): Untyped
  endPool(pool: Untyped): Promise<unknown>
  ofPool(pool: Untyped): Client
  ofConnection(connection: Untyped): Client
  connect(pool: Untyped): Promise<Untyped>
}

export const CURSOR_SQL = 'select 1 as n union all select 2'
/** For MySQL. The first rows are too large for the server to buffer. */
export const SLOW = `${"select repeat('x', 100000) union all ".repeat(3)}select sleep(60)`

export function insertSql({ id, who }: Row): string {
  return `insert into bookings values (${id}, '${who}')`
}

/** Calls a function that takes a Node.js callback. */
export function fromCallback(call: (callback: (error: unknown, result?: unknown) => void) => void): Promise<Untyped> {
  return new Promise((resolve, reject) => call((error, result) => (error ? reject(error) : resolve(result))))
}

/** A transaction or a savepoint, written by hand. */
export async function bracket(
  client: Client,
  work: Work,
  begin: string,
  commit: string,
  rollback: string,
): Promise<void> {
  await client.sql(begin)
  try {
    await work(client)
  } catch (error) {
    await client.sql(rollback)
    throw error
  }
  await client.sql(commit)
}
