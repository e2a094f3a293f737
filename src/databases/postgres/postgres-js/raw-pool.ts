import type { Txid } from '../../../base/index.ts'
import type { Method, RawUse } from '../../sql/index.ts'
import {
  ambience,
  ambientTransaction,
  checkRawStatement,
  inTrackedScope,
  PoolWatch,
  rawUse,
  refuseRawPool,
  setTracker,
  TransactionTracker,
  trackerOf,
  usualSite,
  warnOnce,
} from '../../sql/index.ts'
import { answerWith, internalsOf, onAnswer, onQuery, sessionOf } from './internals.ts'
import { RecordedQuery } from './query.ts'
import { knownSource } from './query-text.ts'
import { isTemplate, type JsFunction, type JsReservedShape, type JsSqlShape } from './shapes.ts'

type RawSql = JsFunction & Record<'begin' | 'reserve', Method> & Omit<JsSqlShape, 'reserve'>

/** A call of `begin` or `reserve`, and the transaction of Concordat in which it was made, if any. */
interface Taking {
  readonly use: RawUse | undefined
  readonly txid: Txid | undefined
}

/** Marks a session of Concordat. It passes a watch if the pool is also wrapped through a proxy, or by another copy of this package. */
export const OWN_SESSION = Symbol.for('concordat.postgresJsSession.1')

const watches = new WeakMap<object, RawSqlWatch>()
/** Call sites of untagged queries. Nothing shows where a tagged one is made. */
const sites = new WeakMap<object, Error>()

/**
 * Sees what the application does with its original `sql`, and with the sessions and transactions that it gets from it. None of that is a
 * part of a transaction of Concordat: see `watchRawPool` and `checkRawStatement`.
 */
export class RawSqlWatch {
  /** The name under which the pool was first wrapped. */
  resource: string | undefined
  /** Set when sagas, an outbox or an inbox use the pool. */
  observer: PoolWatch | undefined
  /** Follows the pool's own statements, if it has only one connection. */
  readonly tracker = new TransactionTracker()
  /** The original method. Concordat's own calls must not count as raw uses. */
  readonly reserve: () => Promise<JsReservedShape>
  readonly #sql: RawSql

  private constructor(sql: RawSql) {
    this.#sql = sql
    this.reserve = sql.reserve.bind(sql)
    // The adapter accepts pools that are not functions. Those create no queries to watch.
    if (typeof sql !== 'function') return
    if (!internalsOf(sql).hasKnownShape)
      warnOnce(
        "With this version of postgres.js, Concordat can't detect queries of the original pool in a transaction.",
      )
    onQuery(sql, (query) => this.#sentByPool(query))
    const { unsafe, file, begin } = sql
    sql.unsafe = (...args) => withSite(unsafe.apply(sql, args))
    sql.file = (...args) => withSite(file.apply(sql, args))
    sql.begin = (...args) =>
      this.#take((taking) => {
        const running = begin.apply(sql, this.#inScopes(args, taking, this.observer?.open)) as Promise<unknown>
        return taking.use === undefined
          ? running
          : withMethodsOf(
              running,
              running.finally(() => taking.use?.end()),
            )
      })
    sql.reserve = () =>
      this.#take((taking) => {
        const reserving = this.reserve()
        reserving.catch(() => taking.use?.end())
        return withMethodsOf(
          reserving,
          reserving.then((session) => this.#reserved(session, taking)),
        )
      })
  }

  /** Watches the pool from now on. */
  static of(sql: object): RawSqlWatch {
    return watches.getOrInsertComputed(sql, () => new RawSqlWatch(sql as RawSql))
  }

  #sentByPool(query: object): void {
    // If a wrapper of the original function awaits a query for the wrapped one, that has yet to record it.
    if (ambientTransaction() !== undefined) queueMicrotask(() => this.#check(query))
    else this.#check(query)
  }

  #check(query: object): void {
    const record = RecordedQuery.of(query)
    if (record?.route() !== undefined) return record.takeOver()
    if (record === undefined && this.resource !== undefined && ambientTransaction() !== undefined) {
      const refusal = refuseRawPool(this.resource)
      if (refusal !== undefined) return answerWith(query, () => Promise.reject(refusal))
      // By now the application's frames have left the stack.
      const use = rawUse(this.resource, sites.get(query)?.stack)
      use?.runsIn(() => sessionOf(query))
      if (use !== undefined) onAnswer(query, () => use.end())
    }
    this.#follow(query)
    if (this.#sql.options.max === 1) this.tracker.note(sentText(query))
    // Its fragments may have been made in the transaction.
    else if (ambience() !== undefined) sentText(query)
  }

  #follow(query: object): void {
    const end = PoolWatch.of(this.#sql)?.statements.begin()
    if (end !== undefined) onAnswer(query, end)
  }

  #take(take: (taking: Taking) => Promise<unknown>): Promise<unknown> {
    const { resource } = this
    const refusal = resource === undefined ? undefined : refuseRawPool(resource)
    if (refusal !== undefined) return uncancellable(Promise.reject(refusal))
    const taking = { use: resource === undefined ? undefined : rawUse(resource), txid: ambientTransaction()?.txid }
    const hold = this.observer?.beforeUse()
    return hold === undefined ? take(taking) : uncancellable(hold.then(() => take(taking)))
  }

  /** Wraps the callback among `args` so that its `sql` is watched, also in savepoints. */
  #inScopes(args: readonly unknown[], taking: Taking, open?: Set<TransactionTracker>): unknown[] {
    const watched = (work: Method, scope: JsFunction): unknown => {
      this.#watchSession(scope, trackerOf(scope)!, taking)
      for (const key of ['savepoint', 'begin']) {
        replace(scope, key, (nest, given) =>
          nest(...this.#inScopes(isTemplate(given[0]) ? [(inner: Method) => inner(...given)] : given, taking)),
        )
      }
      return work(scope)
    }
    return args.map((arg) =>
      typeof arg === 'function'
        ? (scope: JsFunction) => inTrackedScope(scope, () => watched(arg as Method, scope), open)
        : arg,
    )
  }

  #reserved(session: JsFunction, taking: Taking): JsFunction {
    const tracker = new TransactionTracker()
    tracker.pool = this.observer?.open
    setTracker(session, tracker)
    this.#watchSession(session, tracker, taking)
    for (const key of ['release', Symbol.dispose]) {
      replace(session, key, (release) => {
        tracker.end()
        taking.use?.end()
        release()
      })
    }
    return session
  }

  #watchSession(session: JsFunction, tracker: TransactionTracker, { use, txid }: Taking): void {
    tracker.usedIn = txid
    onQuery(session, (query) => {
      if (OWN_SESSION in session) return
      const text = sentText(query)
      const refusal = this.resource === undefined ? undefined : checkRawStatement(this.resource, tracker, text)
      if (refusal !== undefined) return answerWith(query, () => Promise.reject(refusal))
      tracker.note(text)
      this.#follow(query)
      use?.runsIn(() => sessionOf(query))
    })
  }
}

function sentText(query: object): string {
  return RecordedQuery.textOf(knownSource(query))
}

function replace(sql: object, key: PropertyKey, called: (original: Method, args: unknown[]) => unknown): void {
  const original = Reflect.get(sql, key) as Method | undefined
  if (original !== undefined) Reflect.set(sql, key, (...args: unknown[]) => called(original, args))
}

function withSite<Query extends object>(query: Query): Query {
  const site = ambientTransaction() && usualSite()
  if (site !== undefined) sites.set(query, site)
  return query
}

/** The driver gives its promises the methods `cancel` and `signal`. */
function withMethodsOf(original: object, promise: Promise<unknown>): Promise<unknown> {
  const { cancel, signal } = original as Partial<Record<'cancel' | 'signal', Method>>
  return signal === undefined
    ? promise
    : Object.assign(promise, { cancel, signal: (given: unknown) => signal(given) && promise })
}

/** Adds those methods to a wait that can't be cancelled. */
export function uncancellable<T>(work: Promise<T>): Promise<T> {
  return Object.assign(work, { cancel: async () => {}, signal: () => work })
}
