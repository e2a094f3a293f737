/**
 * The base class of all documented errors.
 *
 * `code` is stable and documented in docs/reference/errors.md (a test proves that both lists are equal);
 * `retryable` says whether the same call may succeed later.
 * A message says what happened, what it means and what to do next.
 */
export abstract class ConcordatError extends Error {
  abstract readonly code: string
  readonly retryable: boolean = false

  constructor(message: string, options?: ErrorOptions) {
    super(message, options)
    this.name = new.target.name
  }
}

/** An option has a wrong value. The message names the key and what was expected; nothing was done. */
export class InvalidOptionsError extends ConcordatError {
  readonly code = 'INVALID_OPTIONS'
  /** The option's name, for example `timeoutMs`. */
  readonly key: string

  /** @param described describes `got` in the message, if its value is not descriptive */
  constructor(key: string, expected: string, got: unknown, described: string = show(got)) {
    super(`option ${key} must be ${expected}, but it is ${described}`)
    this.key = key
  }
}

function show(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value === 'object' && value !== null) return Array.isArray(value) ? 'an array' : 'an object'
  return String(value)
}

/** The configuration is invalid. The message names file, line and key of each mistake. */
export class ConfigError extends ConcordatError {
  readonly code = 'CONFIG_INVALID'
}

/** Converts any thrown value to an Error. */
export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown))
}

/** A longer chain of causes is probably a cycle. */
const CAUSES_MAX = 8

interface Wrapper {
  readonly cause?: unknown
  readonly driverError?: unknown
  readonly original?: unknown
  readonly meta?: { readonly driverAdapterError?: unknown } | null
}

/**
 * `thrown` and its causes, the outermost first. ORMs wrap a driver's error as `cause`, as `driverError`, as `original`,
 * or in `meta` (Prisma).
 */
export function* withCauses(thrown: unknown): Generator<object> {
  let error = thrown
  for (let depth = 0; depth < CAUSES_MAX && typeof error === 'object' && error !== null; depth++) {
    yield error
    const { cause, driverError, original, meta } = error as Wrapper
    error = cause ?? driverError ?? original ?? meta?.driverAdapterError
  }
}
