import type { EventEmitter } from 'node:events'
import type { Method, PoolWatch } from '../sql/index.ts'
import { announceUse, inTrackedScope, setTracker, TransactionTracker, track, trackerOf } from '../sql/index.ts'
import { isQuery } from './postgres-js/query.ts'

const UTF8 = /^(?:utf-?8|unicode)$/i

interface PgClient extends EventEmitter {
  /** pg-native has none. */
  readonly connection?: EventEmitter
}

interface JsSql extends Record<'begin' | 'reserve' | 'savepoint' | 'unsafe' | 'release', Method> {
  readonly options: { readonly parameters?: object }
}

/** Reports what happens in the sessions of a `pg` pool. */
export function observePgPool(pool: object, watch: PoolWatch): void {
  announceUse(pool, 'connect', watch)
  ;(pool as Partial<EventEmitter>).on?.('acquire', (client: PgClient) => {
    if (trackerOf(client)?.pool !== undefined) return
    const tracker = track(client)
    tracker.pool = watch.open
    client.once('end', () => tracker.end())
    client.connection?.on('parameterStatus', (status: { parameterName: string; parameterValue: string }) => {
      if (status.parameterName === 'client_encoding') watch.sawOtherEncoding ||= !UTF8.test(status.parameterValue)
    })
  })
}

/** The same for a postgres.js function. */
export function observeSql(pool: object, watch: PoolWatch): void {
  const sql = pool as JsSql
  const { begin, reserve } = sql
  const after = (take: () => unknown): unknown => watch.beforeUse()?.then(take) ?? take()
  sql.begin = (...args) => after(() => begin(...args.map((arg) => tracking(arg, watch.open))))
  sql.reserve = () =>
    after(() => {
      const taking = reserve() as Promise<JsSql>
      const tracked = taking.then((session) => trackReserved(session, watch))
      // Version 4 gives its promises these methods.
      const { cancel, signal } = taking as Partial<Record<'cancel' | 'signal', Method>>
      if (signal === undefined) return tracked
      return Object.assign(tracked, { cancel, signal: (given: unknown) => signal(given) && tracked })
    })
  observeEncoding(sql.options.parameters, watch)
}

/** Wraps a callback so that its `sql` is tracked, also in savepoints. Returns any other value unchanged. */
function tracking(given: unknown, open?: Set<TransactionTracker>): unknown {
  if (typeof given !== 'function') return given
  return (scope: JsSql) => {
    const { savepoint } = scope
    scope.savepoint = (...args) => savepoint(...args.map((arg) => tracking(arg)))
    return inTrackedScope(scope, () => given(scope), open)
  }
}

/** The application may send BEGIN itself in a reserved session. */
function trackReserved(session: JsSql, watch: PoolWatch): JsSql {
  const tracker = new TransactionTracker()
  tracker.pool = watch.open
  const noted = (made: unknown): unknown => {
    if (isQuery(made)) tracker.note(made.strings[0])
    return made
  }
  const { unsafe, release } = session
  session.unsafe = (...args) => noted(unsafe(...args))
  session.release = () => {
    tracker.end()
    return release()
  }
  const tracked = new Proxy(session, {
    apply: (target, self, args) => noted(Reflect.apply(target as unknown as Method, self, args)),
  })
  setTracker(tracked, tracker)
  return tracked
}

/** The driver stores each setting that a server reports in one object for the whole pool. */
function observeEncoding(parameters: { client_encoding?: string } | undefined, watch: PoolWatch): void {
  if (parameters === undefined) return
  let encoding = parameters.client_encoding
  const set = (value: string): void => {
    encoding = value
    watch.sawOtherEncoding ||= !UTF8.test(value)
  }
  Object.defineProperty(parameters, 'client_encoding', {
    get: () => encoding,
    set,
    enumerable: true,
    configurable: true,
  })
}
