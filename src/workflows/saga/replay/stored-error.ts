import { scrubText } from '../../../base/index.ts'
import { Refused } from '../errors.ts'
import type { StepNote, StoredError } from '../journal/notes.ts'
import { wellFormed } from '../json-values.ts'
import type { SagaOptions } from '../saga.ts'
import { isRefusal, type OnDoubt, restoreClass, storeClass } from './error-classes.ts'

// The function always receives a refusal rebuilt from its stored form, even in the run that raised it, so that every
// run sees the same error.

const CAUSES_MAX = 4
const DEPTH_MAX = 3
const MESSAGE_MAX = 4_096
const FIELD_BYTES_MAX = 4_096
const FIELDS_MAX = 32
/** Not stored, because HTTP clients attach the request to their errors, including its credentials. */
const OMITTED = new Set(['cause', 'message', 'name', 'stack', 'config', 'request', 'options', 'headers'])

/** @param thrown what caused the refusal, if anything did */
export function storeRefusal(message: string, thrown: unknown, options: SagaOptions): NonNullable<StepNote['refusal']> {
  return { message: truncated(message), cause: thrown === undefined ? undefined : storeError(thrown, options) }
}

/** A message as the journal stores it. It may quote credentials, or a whole response that the database would reject as too large. */
export function truncated(text: string): string {
  const message = scrubText(text)
  return message.length <= MESSAGE_MAX ? message : wellFormed(`${message.slice(0, MESSAGE_MAX)}…`)
}

/** Keeps the class, the message and the plain-data fields of an error and of each of its causes. */
function storeError(thrown: unknown, options: SagaOptions, causes = CAUSES_MAX): StoredError {
  if (typeof thrown !== 'object' || thrown === null)
    return { classes: [], name: 'Error', message: truncated(String(thrown)), fields: {} }
  const { name = 'Error', message = '', cause, driverError, code } = thrown as Readonly<Record<string, unknown>>
  const next = cause ?? driverError
  // `code` may be a getter of the class.
  const fields = entriesOf({ ...thrown, code }, DEPTH_MAX).filter(
    ([, value]) => JSON.stringify(value).length <= FIELD_BYTES_MAX,
  )
  return {
    ...storeClass(thrown, options),
    name: String(name),
    message: truncated(String(message)),
    fields: Object.fromEntries(fields.slice(0, FIELDS_MAX)),
    cause: next === undefined || next === null || causes === 0 ? undefined : storeError(next, options, causes - 1),
  }
}

/**
 * Rebuilds the error that the function receives. Its `cause` is what the step threw. If that was a `Refused`, the error
 * also has its class and fields.
 */
export function restoreRefusal(
  { message, cause }: NonNullable<StepNote['refusal']>,
  options: SagaOptions,
  onDoubt: OnDoubt,
): Refused {
  const restoreOnto = <E extends Error>(error: E, stored: StoredError): E => {
    restoreClass(error, stored, options, onDoubt)
    for (const [key, value] of Object.entries({ ...structuredClone(stored.fields), name: stored.name }))
      Object.defineProperty(error, key, { value, enumerable: true, writable: true, configurable: true })
    return error
  }
  const restore = (stored: StoredError): Error =>
    restoreOnto(new Error(stored.message, stored.cause && { cause: restore(stored.cause) }), stored)
  if (cause === undefined) return new Refused(message)
  const refused = new Refused(message, { cause: restore(cause) })
  if (!isRefusal(cause)) return refused
  return restoreOnto(refused, { ...cause, fields: { ...cause.fields, code: refused.code } })
}

function entriesOf(object: object, depth: number): [string, unknown][] {
  return Object.entries(object).flatMap(([key, value]): [string, unknown][] => {
    const data =
      OMITTED.has(key) && (depth === DEPTH_MAX || typeof value === 'object') ? undefined : dataOf(value, depth - 1)
    return data === undefined ? [] : [[key, data]]
  })
}

/** Primitives, arrays and plain objects, as JSON returns them; undefined for everything else. */
function dataOf(value: unknown, depth: number): unknown {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
  if (typeof value === 'number') return Number.isFinite(value) ? value + 0 : null
  if (value instanceof Date) return value.toJSON()
  if (typeof value !== 'object' || depth < 0) return undefined
  if (Array.isArray(value)) return value.map((each) => dataOf(each, depth - 1) ?? null)
  const prototype = Object.getPrototypeOf(value)
  return prototype === null || prototype === Object.prototype ? Object.fromEntries(entriesOf(value, depth)) : undefined
}
