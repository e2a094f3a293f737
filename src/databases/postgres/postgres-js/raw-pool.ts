import {
  addParticipant,
  addTracker,
  ambience,
  ambientTransaction,
  inTrackedScope,
  type Method,
  POSTGRES_SYNTAX,
  type PoolWatch,
  participantAt,
  refuseWrite,
  trackerOf,
} from '../../sql/index.ts'
import { addressesOf, failQuery, isWaiting, onAnswer, onQuery, watchQueryClass } from './internals.ts'
import { RecordedQuery } from './query.ts'
import { knownSource } from './query-text.ts'
import { isTemplate, type JsFunction, type JsSqlShape } from './shapes.ts'

type Cancellable = Promise<unknown> & Partial<Record<'cancel' | 'signal', Method>>

const watchedPools = new WeakSet<object>()

/** From now on, only a branch writes to the pool's database, and `watch` sees what the application does with the original function. */
export function addSqlParticipant(pool: object, watch: PoolWatch): void {
  const sql = pool as JsFunction & JsSqlShape
  for (const address of addressesOf(sql.options)) addParticipant(address, watch.resource)
  // The adapter accepts pools that are not functions. Those create no queries to watch.
  if (typeof sql !== 'function' || watchedPools.has(sql.options)) return
  watchedPools.add(sql.options)
  watchQueryClass(sql, refuseOtherWrite)
  watchEncoding(sql.parameters ?? {}, watch)
  // With one connection, the driver permits a BEGIN on the pool itself.
  const tracker = addTracker(sql.options)
  onQuery(sql, (query) => {
    follow(query, watch)
    // Also because its fragments may have been made in a transaction.
    const text = sql.options.max === 1 || ambience() !== undefined ? sentText(query) : undefined
    if (sql.options.max === 1) tracker.note(text)
    if (ambience() !== undefined)
      onAnswer(
        query,
        watch.limitWait(
          (error) => failQuery(query, error),
          () => isWaiting(query),
        ),
      )
  })
  replace(sql, 'begin', (begin, args) => request(watch, (served) => begin(...inScopes(args, watch, served))))
  replace(sql, 'reserve', (reserve) =>
    request(
      watch,
      () => reserve(),
      (session) => reserved(session, watch),
    ),
  )
}

/** The driver stores each setting that a server reports in one object for the whole pool. */
function watchEncoding(parameters: { client_encoding?: string }, watch: PoolWatch): void {
  let encoding = parameters.client_encoding
  const set = (value: string): void => {
    encoding = value
    watch.noteEncoding(value)
  }
  Object.defineProperty(parameters, 'client_encoding', { get: () => encoding, set, enumerable: true })
}

function refuseOtherWrite(query: object, options: JsSqlShape['options']): Error | undefined {
  const participant = ambientTransaction() && addressesOf(options).map(participantAt).find(Boolean)
  return participant === undefined ? undefined : refuseWrite(participant, sentText(query), POSTGRES_SYNTAX)
}

/** A call of `begin` or `reserve`: see `PoolWatch.request`. */
function request(watch: PoolWatch, take: (served: () => void) => Cancellable, then?: Method): Promise<unknown> {
  const hold = watch.beforeUse()
  if (hold !== undefined) return uncancellable(hold.then(() => request(watch, take, then)))
  let failure: Error | undefined
  const served = watch.limitWait((error) => {
    failure = error
    void taking.cancel?.()
  })
  const taking = take(served)
  const result = taking.then(then, (error) => Promise.reject(failure ?? error)).finally(served)
  return Object.assign(result, { cancel: taking.cancel, signal: (given: unknown) => taking.signal?.(given) && result })
}

/** Wraps the callback among `args` so that its `sql` is watched, also in savepoints. @param served undefined for a savepoint */
function inScopes(args: readonly unknown[], watch: PoolWatch, served?: () => void): unknown[] {
  const watched = (work: Method, scope: JsFunction): unknown => {
    served?.()
    watchSession(scope, watch)
    for (const key of ['savepoint', 'begin']) {
      replace(scope, key, (nest, given) =>
        nest(...inScopes(isTemplate(given[0]) ? [(inner: Method) => inner(...given)] : given, watch)),
      )
    }
    return work(scope)
  }
  return args.map((arg) =>
    typeof arg === 'function'
      ? (scope: JsFunction) => inTrackedScope(scope, () => watched(arg as Method, scope), served && watch)
      : arg,
  )
}

function reserved(session: JsFunction, watch: PoolWatch): JsFunction {
  const tracker = addTracker(session, POSTGRES_SYNTAX, watch)
  watchSession(session, watch)
  for (const key of ['release', Symbol.dispose]) {
    replace(session, key, (release) => {
      tracker.end()
      release()
    })
  }
  return session
}

function watchSession(session: JsFunction, watch: PoolWatch): void {
  onQuery(session, (query) => {
    trackerOf(session)!.note(sentText(query))
    follow(query, watch)
  })
}

function follow(query: object, { statements }: PoolWatch): void {
  const end = statements.begin()
  if (end !== undefined) onAnswer(query, end)
}

/** Undefined for a file, which the driver has yet to read. */
function sentText(query: object): string | undefined {
  return RecordedQuery.textOf(knownSource(query)) || undefined
}

function replace(sql: object, key: PropertyKey, called: (original: Method, args: unknown[]) => unknown): void {
  const original = Reflect.get(sql, key) as Method | undefined
  if (original !== undefined) Reflect.set(sql, key, (...args: unknown[]) => called(original.bind(sql), args))
}

/** Adds the methods `cancel` and `signal` of the driver's promises to a wait that can't be cancelled. */
export function uncancellable<T>(work: Promise<T>): Promise<T> {
  return Object.assign(work, { cancel: async () => {}, signal: () => work })
}
