/**
 * All use of the private members of postgres.js, together with connection.ts. A query reaches its branch without them.
 *
 * Only in tested versions (`isTested`):
 * - Closing a session's connection without asking the server first.
 * - Seeing that the server terminated a session before its commit.
 *
 * Wherever the shape is known, because the public API has no equivalent:
 * - Cancelling a statement, seeing warnings, and closing a silent connection. With another shape, only the server is asked to close it.
 * - Seeing that an idle session was lost. With another shape, the next statement fails with an unknown outcome.
 * - Seeing the queries that no branch sends. With another shape, a transaction refuses the wrapped function.
 * - Reading a fragment of the original function. With another shape it refuses the query.
 * - Opening a large object in a branch. If the driver works differently, it refuses the call.
 */
import { type Address, DriverMissingError, interceptClass, type Method, mayUseInternals } from '../../sql/index.ts'
import type { JsFunction, JsSqlShape, Modifier, QuerySource, Source } from './shapes.ts'
import { versionOfSql } from './version.ts'

interface Query extends Record<'handle' | 'resolve' | 'reject' | 'cancel', Method> {
  handler: Method & { readonly options?: JsSqlShape['options']; [LISTENER]?: ((query: object) => void) | 'own' }
  [OUTSIDE]?: true
  readonly strings: readonly string[]
  readonly args: readonly unknown[]
  readonly options: object
  readonly tagged: boolean
  readonly executed: boolean
  readonly isRaw?: boolean | 'values'
  readonly connection?: object
  readonly parts?: readonly object[]
  readonly untransformed?: boolean
  readonly ownParsers?: object | null
}

interface Internals {
  readonly hasKnownShape: boolean
  readonly isTested: boolean
}

/** Shared, because the driver caches each template. */
const NO_TEXT = Object.assign([''], { raw: [''] })

const pools = new WeakMap<object, Internals>()

/** Two copies of this package share these marks. The first is on the handler that a function gives its queries, and files copy it. */
const LISTENER = Symbol.for('concordat.postgresJsListener.1')
const OUTSIDE = Symbol.for('concordat.postgresJsOutside.1')

/** Examines a pool, once. */
export function internalsOf(pool: object): Internals {
  return pools.getOrInsertComputed(pool, examine)
}

function examine(pool: object): Internals {
  const sample = typeof pool === 'function' ? (pool(NO_TEXT) as object) : {}
  if (!isKnown(sample)) return { hasKnownShape: false, isTested: false }
  const version = versionOfSql(pool as JsFunction, sample.constructor)
  return { hasKnownShape: true, isTested: mayUseInternals(version, [4, 3, 4]) }
}

function isKnown(value: object): value is Query {
  const { handler, handle, resolve, reject, strings, args, options, tagged, executed } = value as Partial<Query>
  const hasMethods = [handler, handle, resolve, reject].every((method) => typeof method === 'function')
  const hasFlags = typeof tagged === 'boolean' && typeof executed === 'boolean'
  return hasMethods && hasFlags && Array.isArray(strings) && Array.isArray(args) && typeof options === 'object'
}

/** Asks `check` about each query that no branch sends, in all pools of the driver. It is asked a microtask before the query is sent. */
export function watchQueryClass(
  sql: JsFunction,
  check: (query: object, options: JsSqlShape['options']) => Error | undefined,
): void {
  if (!internalsOf(sql).hasKnownShape) return
  interceptClass<Query>(sql(NO_TEXT), 'handle', (_args, handle, query) => {
    const { options, [LISTENER]: listener } = query.handler
    if (query.executed || listener === 'own') return handle()
    const refusal = options === undefined || OUTSIDE in query ? undefined : check(query, options)
    if (refusal === undefined) listener?.(query)
    // The driver reads its options from the properties of a handler.
    else query.handler = Object.assign(() => query.reject(refusal), query.handler)
    return handle()
  })
}

/** Calls `listener` with each query of `sql` that has passed the check. */
export function onQuery(sql: JsFunction, listener: (query: object) => void): void {
  const sample = sql(NO_TEXT)
  if (isKnown(sample)) sample.handler[LISTENER] = listener
}

/** Exempts all queries of the reserved session that has made this one, because Concordat holds it. */
export function markOwnSession(query: object): void {
  if (isKnown(query)) query.handler[LISTENER] = 'own'
}

/** Exempts a query that was made in `outside()`. */
export function markOutside(query: object): void {
  ;(query as Query)[OUTSIDE] = true
}

export function addressesOf({ host = [], port = [], database }: JsSqlShape['options']): readonly Address[] {
  return host.map((each, index) => ({ host: each, port: port[index] ?? port[0], database }))
}

export function hasStarted(query: object): boolean {
  return (query as Query).executed && isKnown(query)
}

/** Whether a query that has started has no connection yet. */
export function isWaiting(query: object): boolean {
  return (query as Query).connection === undefined
}

/** Rejects a query that waits for a connection. */
export function failQuery(query: object, error: Error): void {
  ;(query as Query).reject(error)
  void (query as Query).cancel()
}

/** Calls `ended` when the driver answers a query. */
export function onAnswer(query: object, ended: () => void): void {
  for (const key of ['resolve', 'reject'] as const) {
    const method = (query as Query)[key]
    ;(query as Query)[key] = (answer) => {
      ended()
      method.call(query, answer)
    }
  }
}

/** How the original function made a query or a helper. Undefined for other values. */
export function privateSource(value: object): Source | undefined {
  const { then, first, rest, value: name } = value as Record<string, unknown>
  if (typeof then !== 'function') return undefined
  if (Array.isArray(rest)) return { kind: 'helper', content: first }
  if (typeof name === 'string' && !('type' in value)) return { kind: 'name', quoted: name }
  if (!isKnown(value)) return undefined
  const { strings, args: values, options, parts, tagged } = value
  if (parts !== undefined) return { kind: 'batch', values: parts }
  if (!tagged) return { kind: 'text', text: String(strings[0] ?? ''), values, options }
  const { separator, items } = (values[0] ?? {}) as { readonly separator?: object; readonly items: unknown[] }
  return separator && isKnown(separator)
    ? { kind: 'join', separator, values: items }
    : { kind: 'template', strings, values }
}

/** A wrapper of the original function may have changed the arguments of a call. */
export function actualSource(query: object, called: QuerySource): QuerySource {
  if (called.kind !== 'text' && called.kind !== 'template') return called
  const { strings, args } = query as Partial<Query>
  const hasSameText = called.kind === 'text' ? strings?.[0] === called.text : strings === called.strings
  if (hasSameText && called.values.every((value, index) => value === args?.[index])) return called
  return (privateSource(query) as QuerySource | undefined) ?? called
}

/** The options that a query got before it was recorded. */
export function modifiersOf(query: object): readonly Modifier[] {
  const { isRaw, untransformed, ownParsers } = query as Query
  const modifiers: Modifier[] = []
  if (isRaw) modifiers.push([isRaw === true ? 'raw' : 'values', []])
  if (untransformed) modifiers.push(['transform', [false]])
  if (ownParsers) modifiers.push(['parsers', [ownParsers]])
  return modifiers
}

/** The driver opens a large object in `sql.begin`, which it calls at once. Here the callback gets `scope` instead. */
export function openLargeObject(pool: object, scope: object, args: readonly unknown[]): Promise<unknown> {
  const sql = pool as Record<'begin' | 'largeObject', Method>
  const { begin } = sql
  let isInScope = false
  sql.begin = (work: Method) => {
    isInScope = true
    return work(scope)
  }
  try {
    const opening = sql.largeObject(...args) as Promise<{ close(): unknown }>
    if (isInScope) return opening
    opening.then((object) => object.close()).catch(() => {})
    return Promise.reject(new DriverMissingError("this version of postgres.js can't open a large object in a branch"))
  } finally {
    sql.begin = begin
  }
}
