import { isDeepStrictEqual } from 'node:util'
import { toLosslessJson } from '../../base/index.ts'
import { SagaValueError } from './errors.ts'

/** The type of a value after a JSON round trip: a `Date` is a string, and an instance has no methods. */
export type Stored<T> = T extends { toJSON(): infer Text }
  ? Text
  : T extends string | number | boolean | null | undefined
    ? T
    : T extends bigint | symbol | ((...args: never[]) => unknown)
      ? never
      : T extends readonly unknown[]
        ? { [Index in keyof T]: Stored<T[Index]> }
        : T extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown>
          ? never
          : T extends object
            ? { [Key in keyof T]: Stored<T[Key]> }
            : unknown

/** A hundred years. */
const MS_MAX = 100 * 366 * 86_400_000
const BYTES_MAX = 256 * 1024
const NAME = /^[^\p{Cc}#]+$/u
const NAME_MAX = 100
const ID = /^\P{Cc}{1,200}$/u

/** @throws SagaValueError if JSON would lose a part of the value, or it is larger than 256 KiB */
export function toStoredJson(value: unknown, what: string): string {
  let text: string | undefined
  try {
    text = toLosslessJson(value, 'value')
  } catch (cause) {
    throw new SagaValueError(`${what} can't be stored as JSON: ${(cause as Error).message}`, { cause })
  }
  const bytes = text === undefined ? 0 : Buffer.byteLength(text)
  if (bytes > BYTES_MAX) {
    throw new SagaValueError(
      `${what} has ${bytes} bytes, and at most ${BYTES_MAX} are stored; return a key to it instead`,
    )
  }
  return text ?? ''
}

/** The inverse of `toStoredJson`. An empty string means `undefined`. */
export function fromStoredJson(text: string): unknown {
  return text === '' ? undefined : JSON.parse(text)
}

/** Ignores the order of keys. */
export function isSameJson(a: string, b: string): boolean {
  return isDeepStrictEqual(fromStoredJson(a), fromStoredJson(b))
}

/** Whether a receipt's `result` is a JSON value rather than the reason for a refusal. */
export function isValue(text: string): boolean {
  try {
    fromStoredJson(text)
    return true
  } catch {
    return false
  }
}

/** The reason of a refusal, in a form that `isValue` does not mistake for a result. */
export function toReason(message: string): string {
  return isValue(message) ? `${message}.` : message
}

/** Replaces each lone surrogate with U+FFFD, as storing the string in a database does. */
export function wellFormed(text: string): string {
  return text.replace(/\p{Cs}/gu, '\uFFFD')
}

/** Checks the name of a saga or a step. @throws SagaValueError */
export function checkName(what: string, name: unknown, max = NAME_MAX): asserts name is string {
  if (typeof name === 'string' && NAME.test(name) && [...name].length <= max) return
  const [article, shown] = [/^[aeiou]/.test(what) ? 'an' : 'a', JSON.stringify(name)]
  throw new SagaValueError(`the name of ${article} ${what} has 1 to ${max} characters and no #, but it is ${shown}`)
}

/** @throws SagaValueError */
export function checkId(id: unknown): asserts id is string {
  if (typeof id === 'string' && ID.test(id)) return
  throw new SagaValueError(`the id of a saga is a string of 1 to 200 characters, but it is ${JSON.stringify(id)}`)
}

/** Checks a duration. @throws SagaValueError */
export function checkMs(what: string, ms: unknown): asserts ms is number {
  if (typeof ms === 'number' && ms >= 0 && ms <= MS_MAX) return
  throw new SagaValueError(
    `${what} is a number of milliseconds from 0 to a hundred years, but it is ${JSON.stringify(ms)}`,
  )
}
