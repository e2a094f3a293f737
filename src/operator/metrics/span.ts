import { randomBytes } from 'node:crypto'

/** A finished span. Ids are hexadecimal, times ms since 1970. */
export interface TraceSpan {
  readonly name: string
  readonly traceId: string
  readonly spanId: string
  readonly parentId: string | undefined
  /** The W3C `tracestate` of its parent. */
  readonly tracestate?: string | undefined
  readonly fromMs: number
  readonly toMs: number
  readonly attributes: Readonly<Record<string, string | number>>
}

export function newSpanId(): string {
  return randomBytes(8).toString('hex')
}
