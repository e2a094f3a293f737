import { bindCallback, type Method } from '../../sql/index.ts'
import { batchesOf, forEachBatch } from './cursor.ts'
import { RecordedQuery } from './query.ts'

/** Replaces a method of a query. @param driver calls the driver's own method */
type Override = (record: RecordedQuery, args: unknown[], driver: Method, method: string) => unknown

const awaiting: Override = (record, args, driver, method) => {
  const result = record.start()
  return result === undefined ? driver(...args) : (Reflect.get(result, method) as Method).apply(result, args)
}

const streaming: Override = (record, args, driver, method) => {
  if (record.route() === undefined) return driver(...args)
  record.modifiers.push([method, args])
  return record.start()
}

/** Any other method that returns its query sets an option, as `values()` does. */
const modifying: Override = (record, args, driver, method) => {
  const result: unknown = driver(...args)
  if (result === record.query) record.modifiers.push([method, args])
  return result
}

const OVERRIDES: Readonly<Record<string, Override>> = {
  // biome-ignore lint/suspicious/noThenProperty: a table of methods, which is never awaited
  then: awaiting,
  catch: awaiting,
  finally: awaiting,
  readable: streaming,
  writable: streaming,
  execute: (record, _args, driver) => (record.start() === undefined ? driver() : record.query),
  cancel: (record, _args, driver) => (record.route() === undefined ? driver() : record.cancel()),
  signal(record, args, driver, method) {
    if (record.kind !== 'routed') return modifying(record, args, driver, method)
    // The driver would keep its listener until this query ends, which it never does.
    record.modifiers.push([method, args])
    return record.query
  },
  forEach(record, args, driver, method) {
    if (record.start() === undefined) return driver(...args)
    // The driver would call the callback outside of the transaction.
    record.modifiers.push([method, bindCallback(args)])
    return record.query
  },
  cursor(record, args, driver) {
    const made: unknown = driver(...args)
    const [size = 1, callback] = (typeof args[0] === 'function' ? [1, args[0]] : args) as [number?, Method?]
    if (typeof callback !== 'function') return iterate(record, size, made as AsyncIterable<unknown>)
    record.perform = (route) => forEachBatch(record, route, size, callback)
    return made
  },
  join({ query, pool, router }, [items], driver) {
    const values = [...(items as Iterable<unknown>)].filter(
      (item) => item !== false && item !== null && item !== undefined,
    )
    return recording(new RecordedQuery(driver(values), { kind: 'join', separator: query, values }, pool, router))
  },
}

async function* iterate(record: RecordedQuery, size: number, ofDriver: AsyncIterable<unknown>): AsyncIterable<unknown> {
  const route = record.route()
  yield* route === undefined ? ofDriver : batchesOf(record, route, size)
}

/** For the driver's prototype of queries, the one that inherits from it and has the overrides. */
const prototypes = new WeakMap<object, object>()

/** The record's query, with methods that report to the record. It remains the driver's object, so that it can be a fragment. */
export function recording({ query }: RecordedQuery): object {
  const base = Object.getPrototypeOf(query) as Record<string, Method>
  return Object.setPrototypeOf(query, prototypes.get(base) ?? derive(base)) as object
}

function derive(base: Record<string, Method>): object {
  const derived = Object.create(base) as Record<string, Method>
  for (const method of new Set([...Object.keys(OVERRIDES), ...Object.getOwnPropertyNames(base)])) {
    if (Object.getOwnPropertyDescriptor(base, method)?.get !== undefined) continue
    if (method === 'constructor' || typeof base[method] !== 'function') continue
    const override = Object.hasOwn(OVERRIDES, method) ? OVERRIDES[method]! : modifying
    const value = function (this: object, ...args: unknown[]): unknown {
      return override(RecordedQuery.of(this)!, args, (...given) => base[method]!.apply(this, given), method)
    }
    Object.defineProperty(derived, method, { value, writable: true, configurable: true })
  }
  prototypes.set(base, derived).set(derived, derived)
  return derived
}
