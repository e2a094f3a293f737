import type { RawUse, UsedSession } from '../../sql/index.ts'
import { ambientTransaction, rawUse, usualSite } from '../../sql/index.ts'
import { intercept } from './query.ts'
import type { JsHandler, JsQueryShape } from './shapes.ts'

/** A query, and the method that sends it when it is awaited. */
interface Sent extends JsQueryShape {
  readonly executed?: boolean
  readonly origin?: string
  /** The state of the connection that sent the query. */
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

/** Resource names, by the handler that the application's `sql` gives its queries. */
const resources = new WeakMap<JsHandler, string>()
/** Uses, by the handler of a transaction or reserved session: its queries belong to the use that began it. */
const uses = new WeakMap<JsHandler, RawUse>()
/** Call sites of untagged queries. Version 3 records those of tagged ones itself. */
const sites = new WeakMap<object, Error>()
const watched = new WeakSet<object>()
/** Queries that were made in `outside()`, wherever they are awaited. */
const intended = new WeakSet<object>()
/** Set while the driver begins a transaction, so that its BEGIN does not count as a separate use. */
let beginning: RawUse | undefined
/** Shared, because the driver caches each template. */
const NO_TEXT = Object.assign([''], { raw: [''] })

/**
 * Detects when the application's unwrapped `sql` is used inside a transaction; see `watchRawPool`. Calls of a function
 * can't be intercepted, so its queries report themselves when they are sent. Queries of the wrapped `sql` have a
 * different handler.
 */
export function watchRawSql(sql: object, resource: string): void {
  // The adapter accepts pools that are not functions. Those create no queries to watch.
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

/** Exempts a query that is meant to run outside of the transaction. */
export function markOutside(query: object): void {
  intended.add(query)
}

function note(query: Sent): void {
  if (intended.has(query)) return
  const session = beginning ?? uses.get(query.handler)
  if (session !== undefined) return session.runsIn(() => sessionOf(query))
  const name = resources.get(query.handler)
  // By now the application's frames have left the stack.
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

/** Wraps a callback so that its `sql` belongs to `use`, also in savepoints. Returns any other value unchanged. */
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
