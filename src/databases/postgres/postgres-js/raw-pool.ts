import type { RawUse, UsedSession } from '../../sql/index.ts'
import { ambientTransaction, rawUse, usualSite } from '../../sql/index.ts'
import { intercept } from './query.ts'
import type { JsHandler, JsQueryShape } from './shapes.ts'

/** A query, and the method that sends it when it is awaited. */
interface Sent extends JsQueryShape {
  readonly executed?: boolean
  readonly origin?: string
  /** Of the connection that it was sent over. */
  readonly state?: { readonly pid?: number | null } | null
  handle(): unknown
}

type Made = (...args: unknown[]) => unknown

/** A `sql` function: the application's own, that of one of its transactions, or that of a session that it took. */
interface RawSql extends Made {
  unsafe: Made
  file: Made
  begin: Made
  reserve: Made
  savepoint: Made
}

/** By the handler that the application's `sql` gives to its queries. */
const resources = new WeakMap<JsHandler, string>()
/** The same for transactions and sessions that it gave out: their queries belong to the use that began them. */
const uses = new WeakMap<JsHandler, RawUse>()
/** Where queries without a tag were made. Version 3 knows it of the others. */
const sites = new WeakMap<object, Error>()
const watched = new WeakSet<object>()
/** Queries that were made in `outside()`, wherever they are awaited. */
const intended = new WeakSet<object>()
/** While the driver begins a transaction: its BEGIN is no use of its own. */
let beginning: RawUse | undefined
/** One for all: the driver remembers each. */
const NO_TEXT = Object.assign([''], { raw: [''] })

/**
 * Notices when the application's own `sql` is used inside a transaction; see `watchRawPool`. A function can't be watched, so its
 * queries tell, in the moment in which they are sent: those of the database that was made of it have another handler.
 */
export function watchRawSql(sql: object, resource: string): void {
  // The adapter itself needs no function: a pool that is none makes no queries that could be watched.
  if (typeof sql !== 'function' || watched.has(sql)) return
  watched.add(sql)
  const raw = sql as RawSql
  const query = neverSent(raw)
  const prototype = Object.getPrototypeOf(query) as Sent
  if (typeof query.handler !== 'function' || typeof prototype.handle !== 'function') return
  resources.set(query.handler, resource)
  watchQueries(prototype)
  watchUntagged(raw, resource)
  watchSessions(raw, resource)
}

function watchQueries(prototype: Sent): void {
  if (watched.has(prototype)) return
  watched.add(prototype)
  const { handle } = prototype
  prototype.handle = function (this: Sent) {
    if (this.executed !== true) note(this)
    return handle.call(this)
  }
}

/** Leaves out a query that was meant to run outside of the transaction. */
export function leaveOut(query: object): void {
  intended.add(query)
}

function note(query: Sent): void {
  if (intended.has(query)) return
  const session = beginning ?? uses.get(query.handler)
  if (session !== undefined) return session.runsIn(() => sessionOf(query))
  const name = resources.get(query.handler)
  // By now the application's lines have left the stack.
  const use = name === undefined ? undefined : rawUse(name, query.origin || sites.get(query)?.stack)
  if (use === undefined) return
  use.runsIn(() => sessionOf(query))
  const application = intercept(query, {
    resolve: (result) => {
      use.end()
      application.resolve(result)
    },
    reject: (error) => {
      use.end()
      application.reject(error)
    },
  })
}

function watchUntagged(sql: RawSql, resource: string): void {
  const { unsafe, file } = sql
  const noted = (made: unknown): unknown => {
    const site = ambientTransaction() && usualSite()
    if (site !== undefined) sites.set(made as object, site)
    return made
  }
  sql.unsafe = (...args) => noted(unsafe(...args))
  sql.file = (...args) => {
    const made = file(...args) as Sent
    // Each file has a handler of its own.
    resources.set(made.handler, resource)
    return noted(made)
  }
}

function watchSessions(sql: RawSql, resource: string): void {
  const { begin, reserve } = sql
  sql.begin = (...args) => {
    const use = rawUse(resource)
    if (use === undefined) return begin(...args)
    beginning = use
    try {
      const running = begin(...args.map((arg) => following(use, arg))) as Promise<unknown>
      return withMethodsOf(
        running,
        running.finally(() => use.end()),
      )
    } finally {
      beginning = undefined
    }
  }
  sql.reserve = () => {
    const use = rawUse(resource)
    const taking = reserve() as Promise<RawSql>
    return use === undefined
      ? taking
      : withMethodsOf(
          taking,
          taking.then((session) => followed(use, session)),
        )
  }
}

/** Version 4 gives its promises the methods `cancel` and `signal`. */
function withMethodsOf(original: object, promise: Promise<unknown>): Promise<unknown> {
  const { cancel, signal } = original as Partial<Record<'cancel' | 'signal', Made>>
  return signal === undefined
    ? promise
    : Object.assign(promise, { cancel, signal: (given: unknown) => signal(given) && promise })
}

/** A session that belongs to `use` until it is released. */
function followed(use: RawUse, session: RawSql): RawSql {
  uses.set(neverSent(session).handler, use)
  for (const key of ['release', Symbol.dispose]) {
    const release = Reflect.get(session, key) as Made | undefined
    if (release === undefined) continue
    Reflect.set(session, key, () => {
      use.end()
      return release()
    })
  }
  return session
}

/** A callback whose `sql` belongs to `use`, also in savepoints; anything else as it is. */
function following(use: RawUse, given: unknown): unknown {
  if (typeof given !== 'function') return given
  return (sql: RawSql) => {
    uses.set(neverSent(sql).handler, use)
    const { savepoint } = sql
    sql.savepoint = (...args) => savepoint(...args.map((arg) => following(use, arg)))
    return (given as Made)(sql)
  }
}

function neverSent(sql: RawSql): Sent {
  return sql(NO_TEXT) as Sent
}

function sessionOf({ state }: Sent): UsedSession | undefined {
  return state ? { id: state.pid?.toString() } : undefined
}
