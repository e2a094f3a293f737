import { Stream } from 'node:stream'
import { inContext, type Method } from '../ambient/facade.ts'
import { leadToCall, neededSite, usualSite } from '../stacks.ts'
import { POSTGRES_STATEMENTS } from './branch.ts'
import { cursorCallback } from './js-cursor.ts'
import type { JsHandler, JsQueryShape } from './js-shapes.ts'

/** The two methods through which the driver answers a query. */
type Answer = Pick<JsQueryShape, 'resolve' | 'reject'>

/** Gives a query to the driver, and results in the driver's answer. */
export type SendQuery = (handler: JsHandler) => Promise<unknown>

const cursorEnds = new WeakMap<JsQueryShape, Promise<void>>()
/** The latest call of a cursor's callback. Version 3 ends the query without waiting for the call with the last rows. */
const lastCalls = new WeakMap<JsQueryShape, Promise<unknown>>()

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
  return (Object.getPrototypeOf(this) as JsQueryShape).forEach.call(this, ...inContext(args))
}

/** A `break` does not wait until the driver has closed the cursor. Here it does, or the query would count as not awaited. */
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

/** Settles a query with the result of `work`, which hears the driver's answer before the application does. */
export function relay(query: JsQueryShape, work: (send: SendQuery) => Promise<unknown>): void {
  let application: Answer = query
  markParts(query)
  const answered = work(
    (handler) =>
      new Promise((resolve, reject) => {
        application = intercept(query, { resolve, reject })
        handler(query)
      }),
  )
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

/** Makes the driver answer to `ours`. @returns the way to answer the application */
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
export function textOf({ strings, args, parts }: JsQueryShape): string | undefined {
  if (parts !== undefined) return textOfBatch(parts)
  let text = strings[0]
  for (let index = 1; index < strings.length; index++) {
    for (const fragment of fragmentsIn(args[index - 1])) text += ` ${textOf(fragment) ?? ''}`
    text += ` ${strings[index]}`
  }
  return text
}

/** A branch judges a text by its beginning, so a statement that it must refuse is repeated there. */
function textOfBatch(parts: readonly JsQueryShape[]): string {
  const texts = parts.map((part) => textOf(part) ?? '')
  return [...texts.filter((text) => POSTGRES_STATEMENTS.refused.test(text)), ...texts].join(';\n')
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

/** Makes the stack of the query's error lead to where the query was made. When its driver settles it, that place is unknown. */
export function leadRejectionToCall(query: JsQueryShape): void {
  // An empty text is never sent. It only serves to get its handler.
  if (query.strings[0] === '' && query.strings.length === 1) return
  const site = usualSite()
  const { reject } = query
  query.reject = (error) => {
    if (neededSite(site) !== undefined) leadToCall(error, site)
    reject.call(query, error)
  }
}
