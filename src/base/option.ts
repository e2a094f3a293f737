// Declarations of the options that applications pass to the library. Configuration files use zod instead; the library
// does not, because each application would wait for zod to load.

import { InvalidOptionsError } from './errors.ts'
import { type ClusterId, isParticipantName, PARTICIPANT_NAME_RULE, parseClusterId } from './ids.ts'
import { type Logger, scrubbing } from './logger.ts'

/**
 * Checks the value of one option, and returns what the code should use. @throws InvalidOptionsError that names `key`
 */
export type Check<T> = (value: unknown, key: string) => T

type Checks = Readonly<Record<string, Check<unknown>>>

/** One check for each key of `Options`. With `satisfies`, an option without a check does not compile. */
export type ChecksOf<Options> = Record<keyof Options, Check<unknown>>

export type Checked<Declared extends Checks> = { readonly [Key in keyof Declared]: ReturnType<Declared[Key]> }

/**
 * An object with these options and no others, so that a misspelled option is an error.
 *
 * @example
 * const check = option.object({ data: option.directory, openMax: option.withDefault(option.whole(1, 100), 10) })
 * const { data, openMax } = check({ data: './data' })
 */
export function object<Declared extends Checks>(
  declared: Declared,
): (value: unknown, key?: string) => Checked<Declared> {
  const names = Object.keys(declared)
  return (value, key) => {
    checkKeys(value, names, key)
    const given = value as Record<string, unknown>
    const checked: Record<string, unknown> = {}
    for (const name of names) checked[name] = declared[name]!(given[name], pathOf(key, name))
    return checked as Checked<Declared>
  }
}

/** @throws InvalidOptionsError unless `value` is an object whose keys are all in `names` */
function checkKeys(value: unknown, names: readonly string[], key?: string): void {
  if (typeof value !== 'object' || value === null) throw new InvalidOptionsError(key ?? 'options', 'an object', value)
  for (const name of Object.keys(value)) {
    if (names.includes(name)) continue
    throw new InvalidOptionsError(pathOf(key, name), `left out: it is unknown; known are ${names.join(', ')}`, 'set')
  }
}

function pathOf(key: string | undefined, name: string): string {
  return key === undefined ? name : `${key}.${name}`
}

/**
 * A value that passes `test`.
 *
 * @param expected completes "option … must be"
 * @param show redacts a value that may be a secret
 */
export function rule<T>(
  expected: string,
  test: (value: unknown) => boolean,
  show = (value: unknown) => value,
): Check<T> {
  return (value, key) => {
    if (test(value)) return value as T
    throw new InvalidOptionsError(key, expected, show(value))
  }
}

export function oneOf<T>(values: readonly T[]): Check<T> {
  return rule(`one of ${values.map((each) => `"${each}"`).join(', ')}`, (value) => values.includes(value as T))
}

/** A string that passes `test`; by default any that is not empty. */
export function text(expected: string, test = (value: string) => value !== ''): Check<string> {
  return rule(expected, (value) => typeof value === 'string' && test(value))
}

/** A string converted by `parse`, which returns undefined for invalid input. */
export function parsed<T>(expected: string, parse: (text: string) => T | undefined): Check<T> {
  return (value, key) => {
    const result = typeof value === 'string' ? parse(value) : undefined
    if (result === undefined) throw new InvalidOptionsError(key, expected, value)
    return result
  }
}

export function whole(min: number, max: number, expected = `a whole number from ${min} to ${max}`): Check<number> {
  return rule(expected, (value) => typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max)
}

export function milliseconds(min: number, max: number): Check<number> {
  return whole(min, max, `a whole number of milliseconds from ${min} to ${max}`)
}

/** An object that has these methods. */
export function methods<T>(expected: string, names: readonly (keyof T)[]): Check<T> {
  return rule(expected, (value) => names.every((name) => typeof (value as T | null)?.[name] === 'function'))
}

export function callback<T>(): Check<T> {
  return rule('a function', (value) => typeof value === 'function')
}

/** Any value: the option is known here, and other code checks or uses it. */
export function passedOn<T>(): Check<T> {
  return (value) => value as T
}

export function withDefault<T>(check: Check<T>, fallback: NoInfer<T>): Check<T> {
  return (value, key) => (value === undefined ? fallback : check(value, key))
}

export function optional<T>(check: Check<T>): Check<T | undefined> {
  return withDefault<T | undefined>(check, undefined)
}

/** Every logger of an application enters here, and receives only scrubbed errors. */
export function logger(fallback: Logger): Check<Logger> {
  const levels = ['debug', 'info', 'warn', 'error'] as const
  const check = withDefault(methods<Logger>('an object with the methods debug, info, warn and error', levels), fallback)
  return (value, key) => scrubbing(check(value, key))
}

export const flag: Check<boolean> = rule('true or false', (value) => typeof value === 'boolean')
/** Programs of the last release pass `strict: true`, which is now the only behaviour. */
export const strict: Check<true> = withDefault(
  rule(
    'left out: unsafe calls are always refused. Run work that should commit by itself in outside(() => …)',
    (value) => value === true,
  ),
  true,
)
export const directory: Check<string> = text('the path of a directory')
export const participantName: Check<string> = text(PARTICIPANT_NAME_RULE, isParticipantName)
/** A participant must name its cluster. The form of the id is checked where it is parsed. */
export const ownCluster: Check<string> = text('the fleet’s cluster id', () => true)

export function clusterId(expected: string): Check<ClusterId> {
  return (value, key) => {
    try {
      return parseClusterId(value as string)
    } catch {
      throw new InvalidOptionsError(key, expected, value)
    }
  }
}
