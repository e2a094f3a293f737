import type * as z from 'zod'
import { ConcordatError } from '../../../base/index.ts'

/** What goes back to the caller. */
export interface Answer {
  readonly status: number
  readonly type: string
  readonly body: string | Uint8Array
  readonly headers?: Readonly<Record<string, string>>
}

export function json(status: number, value: object, headers: Answer['headers'] = {}): Answer {
  return { status, type: 'application/json; charset=utf-8', body: `${JSON.stringify(value)}\n`, headers }
}

/** A refusal. Nothing was done. */
export function problem(status: number, code: string, message: string, headers: Answer['headers'] = {}): Answer {
  const retryable = status === 429 || status === 503
  return json(status, { code, message, retryable }, { ...headers, ...(retryable && { 'retry-after': '1' }) })
}

/** Ends a request whose path, query or body can't be read. */
export class InvalidRequestError extends ConcordatError {
  readonly code = 'HTTP_BODY_INVALID'
  readonly answer: Answer

  constructor(message: string, status = 400, headers?: Answer['headers']) {
    super(message)
    this.answer = problem(status, this.code, message, headers)
  }
}

/** Checks a part of a request. @throws InvalidRequestError that names the first mistake */
export function read<T>(schema: z.ZodType<T>, given: unknown): T {
  const result = schema.safeParse(given)
  if (result.success) return result.data
  const { path, message } = result.error.issues[0]!
  throw new InvalidRequestError(path.length === 0 ? message : `${path.join('.')}: ${message}`)
}
