import type { Method } from '../../sql/index.ts'
import { actualSource, modifiersOf } from './internals.ts'
import { type QueryRouter, RecordedQuery } from './query.ts'
import { recording } from './query-methods.ts'
import { knownSource, setSource } from './query-text.ts'
import { isTemplate, type JsFunction, type JsSqlShape, type QuerySource, type Source } from './shapes.ts'

/**
 * A function like `sql`, except that `router` decides where its queries go. It is an ordinary object, so the application may replace
 * and add members.
 *
 * @param members the object whose other members it gets
 */
export function tagged(sql: JsFunction, pool: JsSqlShape, router: QueryRouter, members: object = sql): JsFunction {
  const adopt = (made: unknown, source: QuerySource): unknown =>
    isQuery(made) ? recording(new RecordedQuery(made, actualSource(made, source), pool, router)) : made
  const call = (method: keyof JsFunction, args: unknown[]): unknown => (sql[method] as Method).apply(sql, args)
  const tag = (first: unknown, ...values: unknown[]): unknown => {
    const made = sql(first, ...values)
    if (!isTemplate(first)) return setSource(made, helper(first, values, pool))
    return adopt(made, { kind: 'template', strings: first as string[], values })
  }
  const unsafe = (...args: unknown[]): unknown =>
    adopt(call('unsafe', args), { kind: 'text', text: String(args[0]), ...valuesAndOptions(args) })
  const file = (...args: unknown[]): unknown =>
    adopt(call('file', args), { kind: 'file', path: args[0] as string, ...valuesAndOptions(args) })
  const batch = (queries: readonly object[]): unknown => {
    const made = call('batch', [queries])
    for (const part of queries.filter((each) => RecordedQuery.of(each) === undefined)) {
      recording(new RecordedQuery(part, knownSource(part) as QuerySource, pool, () => undefined))
      RecordedQuery.of(part)!.modifiers.push(...modifiersOf(part))
    }
    return adopt(made, { kind: 'batch', values: [...queries] })
  }
  for (const key of Object.keys(members))
    Object.defineProperty(tag, key, Object.getOwnPropertyDescriptor(members, key)!)
  return Object.assign(tag, { unsafe, file, batch }) as unknown as JsFunction
}

/** The application may have replaced a method of the original function with one that returns something else. */
function isQuery(made: unknown): made is object {
  return typeof (made as { readonly execute?: unknown } | null)?.execute === 'function'
}

function valuesAndOptions(args: readonly unknown[]): { readonly values: readonly unknown[]; readonly options: object } {
  const [, values = [], options = {}] = args as [unknown, unknown[]?, object?]
  return args.length === 2 && !Array.isArray(values) ? { values: [], options: values } : { values, options }
}

function helper(first: unknown, rest: readonly unknown[], { options }: JsSqlShape): Source {
  if (typeof first !== 'string' || rest.length > 0) return { kind: 'helper', content: first }
  const name = options.transform?.column?.to?.(first) ?? first
  return { kind: 'name', quoted: `"${name.replaceAll('"', '""').replaceAll('.', '"."')}"` }
}
