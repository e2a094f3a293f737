import { types } from 'node:util'

/**
 * Like `JSON.stringify`, but refuses a value whose content JSON would drop or replace with null. A value with `toJSON()` is what
 * that returns, and an instance of a class is its public fields.
 *
 * @param root what the error calls the value
 * @throws Error that names the property
 */
export function toLosslessJson(value: unknown, root: string): string | undefined {
  const places = new Map<unknown, { readonly path: string; readonly isInInstance: boolean }>()
  return JSON.stringify(value, function (this: Readonly<Record<string, unknown>>, key: string, each: unknown) {
    if (typeof each === 'string' || typeof each === 'boolean' || each === undefined || Number.isFinite(each))
      return each
    const outer = places.get(this)
    const path = outer === undefined ? root : outer.path + (Array.isArray(this) ? `[${key}]` : `.${key}`)
    const isInInstance = outer?.isInInstance === true
    if (each === null ? types.isDate(this[key]) : isLost(each, isInInstance))
      throw new Error(`${path} is ${each === null ? 'an invalid Date' : describeValue(each)}, which JSON would lose`)
    if (each !== null) places.set(each, { path, isInInstance: isInInstance || !isPlain(each) })
    return each
  })
}

/** @param isInInstance there, a function is not data. A driver's result, for example, holds its parsers */
function isLost(value: NonNullable<unknown>, isInInstance: boolean): boolean {
  if (typeof value === 'function' || typeof value === 'symbol') return !isInInstance
  if (typeof value !== 'object') return true
  if (Array.isArray(value) || isPlain(value)) return false
  if (value instanceof Error || types.isNativeError(value) || Symbol.iterator in value || 'then' in value) return true
  // Only its methods can reach its content.
  return Object.keys(value).length === 0 && Reflect.ownKeys(Object.getPrototypeOf(value)).length > 1
}

/** Does not compare with `Object.prototype`, because test runners have their own. */
function isPlain(value: NonNullable<unknown>): boolean {
  return Array.isArray(value) || Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype) === null
}

/** Says what kind of value can't be stored, without its content. */
export function describeValue(value: unknown): string {
  if (typeof value !== 'object') return typeof value === 'number' ? String(value) : `a ${typeof value}`
  const name: unknown = Object.getPrototypeOf(value)?.constructor?.name
  return name && name !== 'Object' ? `an instance of ${name}` : 'an object with a prototype'
}
