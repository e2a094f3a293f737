import { Stream, Writable } from 'node:stream'
import type { Call } from '../../sql/index.ts'
import { attachCallSite, bindCallback, callSite, type Method, neededSite, usualSite } from '../../sql/index.ts'
import { inlined, withParameters } from '../local-settings.ts'
import { cursorCallback } from './cursor.ts'
import type { JsHandler, JsQueryShape, JsReservedShape } from './shapes.ts'

/** The two methods through which the driver answers a query. */
type Answer = Pick<JsQueryShape, 'resolve' | 'reject'>

/** Where each tagged template was first used. Its strings are the same object each time. */
const origins = new WeakMap<object, Error>()
const cursorEnds = new WeakMap<JsQueryShape, Promise<void>>()
/** The latest call of a cursor's callback. Version 3 ends the query without waiting for the call with the last rows. */
const lastCalls = new WeakMap<JsQueryShape, Promise<unknown>>()

/** The stream of each session's latest COPY FROM STDIN. */
const copies = new WeakMap<JsReservedShape, Writable>()

/** Whether the application has left a COPY FROM STDIN open in this session. */
export function isCopying(session: JsReservedShape): boolean {
  return copies.get(session)?.writable === true
}

export function isQuery(made: unknown): made is JsQueryShape {
  return typeof (made as { handler?: unknown } | null)?.handler === 'function'
}

/** Lets `handler` send the query. The driver reads its options from the properties of a query's handler. */
export function redirect(query: JsQueryShape, resource: string, handler: JsHandler): void {
  query.handler = Object.assign(handler, query.handler)
  query.cursor = (...args) => cursor(query, resource, args)
  query.forEach = forEach
}

/** The driver would call the callback outside of the transaction. */
function forEach(this: JsQueryShape, ...args: unknown[]): unknown {
  return (Object.getPrototypeOf(this) as JsQueryShape).forEach.call(this, ...bindCallback(args))
}

/**
 * A `break` does not wait until the driver has closed the cursor. Here it does, or the query would count as not
 * awaited.
 */
function cursor(query: JsQueryShape, resource: string, args: readonly unknown[]): unknown {
  const called = (end: Promise<unknown>): void => void lastCalls.set(query, end)
  const kept = args.map((arg) => (typeof arg === 'function' ? cursorCallback(arg as Method, resource, called) : arg))
  const made = (Object.getPrototypeOf(query) as JsQueryShape).cursor.apply(query, kept)
  return made === query ? made : untilClosed(query, made as AsyncIterable<unknown>)
}

async function* untilClosed(query: JsQueryShape, rows: AsyncIterable<unknown>): AsyncIterable<unknown> {
  try {
    yield* rows
  } finally {
    await cursorEnds.get(query)
  }
}

/** Resolves or rejects a query with the result of `run`, which gets the driver's answer before the application does. */
export function relay(
  query: JsQueryShape,
  handlerOf: (session: JsReservedShape) => JsHandler,
  run: (call: Call<JsReservedShape>) => Promise<unknown>,
): void {
  let application: Answer = query
  markParts(query)
  const send = (session: JsReservedShape): Promise<unknown> =>
    new Promise((resolve, reject) => {
      // Nothing was sent, so the branch is unharmed. Version 3 has rejected the query, and would never answer again.
      if (query.cancelled === true) return resolve(void query.reject(cancelled()))
      const answer = (result: unknown): void => {
        if (result instanceof Writable) copies.set(session, result)
        resolve(result)
      }
      application = intercept(query, { resolve: answer, reject })
      handlerOf(session)(query)
    })
  const answered = run({ text: queryText(query), withValues: () => withValues(query), send })
  const isCursor = query.cursorFn !== undefined
  const end = (
    isCursor ? answered.then((result) => lastCalls.get(query)?.then(() => result) ?? result) : answered
  ).then(
    (result) => {
      // An abort destroys the stream of an open COPY, and that must not end the process.
      if (result instanceof Stream) result.on('error', () => {})
      application.resolve(result)
    },
    (error) => application.reject(error),
  )
  if (isCursor) cursorEnds.set(query, end)
}

function cancelled(): Error {
  return Object.assign(new Error('57014: canceling statement due to user request'), { code: '57014' })
}

/** Redirects the driver's result to `ours`. @returns the methods that pass a result on to the application */
export function intercept(query: JsQueryShape, ours: Answer): Answer {
  const application = { resolve: query.resolve.bind(query), reject: query.reject.bind(query) }
  for (const key of ['resolve', 'reject'] as const) {
    // In version 3, `for await` over a cursor replaces both methods at each step.
    const set = (next: Answer[typeof key]): void => {
      application[key] = next
    }
    if (query.cursorFn === undefined) query[key] = ours[key]
    else Object.defineProperty(query, key, { configurable: true, get: () => ours[key], set })
  }
  return application
}

/** The text with its fragments, and without its values; undefined for a file that has not been read yet. */
export function queryText({ strings, args, parts }: JsQueryShape): string | undefined {
  if (parts !== undefined) return parts.map(queryText).join('\n;')
  let text = strings[0]
  for (let index = 1; index < strings.length; index++) {
    for (const fragment of fragmentsIn(args[index - 1])) text += ` ${queryText(fragment) ?? ''}`
    text += ` ${strings[index]}`
  }
  return text
}

/** See `Call.withValues`. */
function withValues({ strings, args, parts }: JsQueryShape): string {
  if (parts !== undefined) return parts.map(withValues).join(';\n')
  if (strings.length === 1) return withParameters(strings[0] ?? '', args)
  const valueAt = (index: number): string => {
    const value = args[index] as { readonly value?: unknown } | null | undefined
    const fragments = fragmentsIn(value)
    if (fragments.length > 0) return fragments.map(withValues).join(' ')
    return value?.constructor?.name === 'Identifier' ? String(value.value) : inlined(value)
  }
  return strings.map((part, index) => (index === 0 ? part : valueAt(index - 1) + part)).join('')
}

/** Version 4 does not note that a query was sent as a part of another one. */
function markParts({ args, parts }: JsQueryShape): void {
  for (const arg of parts ?? args) {
    for (const part of fragmentsIn(arg)) {
      part.fragment = true
      markParts(part)
    }
  }
}

/** A value of a query may be a fragment, a list of fragments, or what `join` makes of such a list. */
function fragmentsIn(value: unknown): readonly JsQueryShape[] {
  if (typeof value !== 'object' || value === null) return []
  if (isQuery(value)) return [value]
  if (Array.isArray(value)) return isQuery(value[0]) ? value.filter(isQuery) : []
  const { separator, items } = value as { readonly separator?: unknown; readonly items: readonly unknown[] }
  return isQuery(separator) ? items.flatMap(fragmentsIn) : []
}

export function commandsOf(result: unknown): string[] {
  const results = Array.isArray(result) && Array.isArray(result[0]) && 'command' in result[0] ? result : [result]
  return results.map((one) => String((one as { command?: unknown } | undefined)?.command))
}

const ORIGIN = {
  get(this: JsQueryShape): string | undefined {
    return origins.get(this.strings)?.stack
  },
}

/**
 * Version 3 appends to each error where its query was written, but looks only as deep into the stack as a direct call
 * needs. Call this when the application has made the query.
 */
export function keepOrigin(query: JsQueryShape): void {
  if (query.tagged !== true || !('origin' in query)) return
  if (!origins.has(query.strings)) origins.set(query.strings, callSite())
  Object.defineProperty(query, 'origin', ORIGIN)
}

/**
 * Points the stack of the query's error at the code that created the query, which is no longer on the stack when the
 * driver rejects it.
 */
export function attachCallSiteOnRejection(query: JsQueryShape): void {
  // A query with an empty string is never sent. It only serves to obtain a handler.
  if (query.strings[0] === '' && query.strings.length === 1) return
  const site = usualSite()
  const { reject } = query
  query.reject = (error) => {
    const known = neededSite(site) ?? origins.get(query.strings)
    if (known !== undefined) attachCallSite(error, known)
    reject.call(query, error)
  }
}
