import { types } from 'node:util'
import { ConcordatError, withCauses } from './errors.ts'

// Everything that Concordat logs, traces or stores as a reason passes through here.

/** The first group of each precedes the credential. */
const CREDENTIALS = [
  /(:\/\/[^\s/:@]*:)[^\s/]+(?=@)/g,
  /([?&][\w-]{0,30}(?:key|token|secret|password|signature|sig)=)[^\s&"']+/gi,
  // Not an ordinary word, as in "Bearer token missing".
  /\b(Bearer |Authorization: \w+ )(?![a-z]{1,15}\b(?![\w.-]\w))[\w.~+/=-]+/gi,
]

/** Fields that classify an error. Any other may hold its request, a statement or a user's values. */
const KEPT = ['code', 'errno', 'sqlState', 'syscall', 'status', 'statusCode', 'constraint']

/** Masks a URL's password, a query parameter that is named like a credential, and the value of an Authorization header. */
export function scrubText(text: string): string {
  return CREDENTIALS.reduce((masked, pattern) => masked.replace(pattern, '$1***'), text)
}

/** A copy with only the name, message, stack and codes of an error and its causes. Concordat's own keep their class and fields. */
export function scrubError(thrown: unknown): Error {
  const copy = [...withCauses(thrown)].reduceRight<Error | undefined>((cause, each) => copyOf(each, cause), undefined)
  return copy ?? new Error(scrubText(String(thrown)))
}

function copyOf(error: object, cause: Error | undefined): Error {
  const { name = 'Error', message = '', stack = '' } = error as Partial<Error>
  const copy = new Error(scrubText(String(message)), cause && { cause })
  const isOwn = error instanceof ConcordatError
  if (isOwn) Object.setPrototypeOf(copy, Object.getPrototypeOf(error))
  for (const key of isOwn ? Object.keys(error) : KEPT) {
    const value: unknown = Reflect.get(error, key)
    if (value !== undefined && Object(value) !== value) Reflect.set(copy, key, scrub(value))
  }
  copy.stack = scrubText(String(stack))
  return Object.defineProperty(copy, 'name', { value: String(name), configurable: true, writable: true })
}

/** Scrubs a string or an error, and returns any other value as it is. */
export function scrub(value: unknown): unknown {
  if (typeof value === 'string') return scrubText(value)
  return value instanceof Error || types.isNativeError(value) ? scrubError(value) : value
}
