import { CodecError } from '../../base/index.ts'

// A command, as bytes. Every node applies what it decodes from them, including the node that proposed it.
//
//   u8   0 JSON, 1 bytes
//   …    UTF-8, or the bytes themselves

export const JSON_KIND = 0
const BYTES_KIND = 1

/** `JSON.stringify` is recursive. */
const DEPTH_MAX = 2_000

/** A value that would not be the same after it was stored. */
export class UnstorableValueError extends Error {}

/**
 * @param what its name in messages, for example "a command"
 * @throws UnstorableValueError for a value that would come back as another one
 */
export function encodeLogValue(value: unknown, what: string): Buffer {
  if (value instanceof Uint8Array) return withKind(BYTES_KIND, value)
  const fault = faultIn(value, what, [])
  if (fault !== undefined) throw new UnstorableValueError(fault)
  return withKind(JSON_KIND, Buffer.from(JSON.stringify(value)))
}

/**
 * @returns a new value each time, which may be changed
 * @throws CodecError for bytes that `encodeLogValue` did not return
 */
export function decodeLogValue(bytes: Buffer): unknown {
  const content = bytes.subarray(1)
  if (bytes[0] === BYTES_KIND) return Buffer.from(content)
  if (bytes[0] !== JSON_KIND) throw new CodecError('a value of the log is neither JSON nor bytes')
  try {
    return JSON.parse(content.toString())
  } catch (cause) {
    throw new CodecError('a value of the log is not JSON', { cause })
  }
}

export function withKind(kind: number, content: Uint8Array): Buffer {
  const bytes = Buffer.allocUnsafe(1 + content.length)
  bytes[0] = kind
  bytes.set(content, 1)
  return bytes
}

/**
 * Finds a part that JSON would change or drop without an error: a Map becomes {}, a Date a string, NaN null. The nodes
 * would then compute with another value than the caller gave.
 *
 * @param ancestors the values that contain it
 */
function faultIn(value: unknown, path: Path, ancestors: unknown[]): string | undefined {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return undefined
  if (typeof value === 'number') return Number.isFinite(value) ? undefined : `${formatPath(path)} is ${value}, ${RULE}`
  if (typeof value !== 'object') return `${formatPath(path)} is ${describeType(value)}, ${RULE}`
  if (ancestors.includes(value)) return `${formatPath(path)} contains itself, ${RULE}`
  if (!Array.isArray(value) && !isPlain(value))
    return `${formatPath(path)} is ${describeType(value)}, ${RULE}${ADVICE.get(value.constructor?.name) ?? ''}`
  if (ancestors.length >= DEPTH_MAX) return `${formatPath(rootOf(path))} is nested more than ${DEPTH_MAX} levels deep`
  const keys = Object.keys(value)
  const dropped = droppedBy(value, keys)
  if (dropped !== undefined) return `${formatPath(path)} has ${dropped}, ${RULE}`
  ancestors.push(value)
  for (const key of keys) {
    const part = (value as Record<string, unknown>)[key]
    // As in JSON, a property without a value is left out.
    if (part === undefined && !Array.isArray(value)) continue
    const fault = faultIn(part, { path, key }, ancestors)
    if (fault !== undefined) return fault
  }
  ancestors.pop()
  return undefined
}

/** What JSON would lose of an object or array, apart from its values. */
function droppedBy(value: object, keys: readonly string[]): string | undefined {
  if (Object.getOwnPropertySymbols(value).some((key) => Object.prototype.propertyIsEnumerable.call(value, key)))
    return 'a symbol as a key'
  if (typeof (value as { toJSON?: unknown }).toJSON === 'function') return 'a method toJSON'
  if (!Array.isArray(value)) return undefined
  const last = keys.at(-1)
  if (last !== undefined && !/^\d+$/.test(last)) return `the property ${last} besides its elements`
  return keys.length < value.length ? 'a hole' : undefined
}

/** The path to a nested value. It is formatted only for an error message. */
type Path = string | { readonly path: Path; readonly key: string }

function formatPath(path: Path): string {
  return typeof path === 'string' ? path : formatPath(path.path) + stepTo(path.key)
}

function rootOf(path: Path): string {
  return typeof path === 'string' ? path : rootOf(path.path)
}

/** A key as a part of a path. Keys may come from users, so unusual ones are quoted. */
export function stepTo(key: string): string {
  if (/^\d+$/.test(key)) return `[${key}]`
  return /^[\w$]+$/.test(key) ? `.${key}` : `[${JSON.stringify(key)}]`
}

/** Whether this is `Object.prototype`, also that of another realm, such as a test runner's. */
export function isObjectPrototype(prototype: object | null): boolean {
  if (prototype === Object.prototype) return true
  if (prototype === null || Object.getPrototypeOf(prototype) !== null) return false
  return typeof prototype.constructor === 'function' && prototype.constructor.name === 'Object'
}

/** An object that inherits no data. The parsers of query strings give theirs an empty prototype. */
function isPlain(value: object): boolean {
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype === null || isObjectPrototype(prototype)) return true
  return Object.getPrototypeOf(prototype) === null && Object.keys(prototype).length === 0
}

const RULE = 'and the log stores JSON values or a Uint8Array'

const ADVICE = new Map([
  ['Map', ': use [...map]'],
  ['Set', ': use [...set]'],
  ['Date', ': use date.toISOString()'],
  ['Promise', ': await it first'],
  ['Uint8Array', ' as a whole: use bytes.toString("base64") inside of JSON'],
  ['Buffer', ' as a whole: use bytes.toString("base64") inside of JSON'],
])

export function describeType(value: unknown): string {
  if (typeof value !== 'object') return value === undefined ? 'undefined' : `a ${typeof value}`
  const name = value?.constructor?.name ?? 'object'
  return `${/^[AEIO]/i.test(name) ? 'an' : 'a'} ${name}`
}
