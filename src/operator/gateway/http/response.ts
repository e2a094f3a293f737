import type * as z from 'zod'
import { ConcordatError } from '../../../base/index.ts'

export interface GatewayResponse {
  readonly status: number
  readonly type: string
  readonly body: string | Uint8Array
  readonly headers?: Readonly<Record<string, string>>
}

export function json(status: number, value: object, headers: GatewayResponse['headers'] = {}): GatewayResponse {
  return { status, type: 'application/json; charset=utf-8', body: `${JSON.stringify(value)}\n`, headers }
}

/** An error response. The request had no effect. */
export function problemResponse(
  status: number,
  code: string,
  message: string,
  headers: GatewayResponse['headers'] = {},
): GatewayResponse {
  const retryable = status === 429 || status === 503
  return json(status, { code, message, retryable }, { ...headers, ...(retryable && { 'retry-after': '1' }) })
}

/** Ends a request whose path, query or body is invalid. */
export class InvalidRequestError extends ConcordatError {
  readonly code = 'HTTP_BODY_INVALID'
  readonly answer: GatewayResponse

  constructor(message: string, status = 400, headers?: GatewayResponse['headers']) {
    super(message)
    this.answer = problemResponse(status, this.code, message, headers)
  }
}

/** Validates a part of a request. @throws InvalidRequestError that describes the first violation */
export function read<T>(schema: z.ZodType<T>, given: unknown): T {
  const result = schema.safeParse(given)
  if (result.success) return result.data
  const { path, message } = result.error.issues[0]!
  throw new InvalidRequestError(path.length === 0 ? message : `${path.join('.')}: ${message}`)
}
