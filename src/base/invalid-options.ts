import { ConcordatError } from './errors.ts'

/** An option has a wrong value. The message names the key and what was expected; nothing was done. */
export class InvalidOptionsError extends ConcordatError {
  readonly code = 'INVALID_OPTIONS'
  /** The option's name, for example `timeoutMs`. */
  readonly key: string

  /** @param described says what `got` is, where its value would not */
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
