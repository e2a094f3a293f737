import { CodecError } from './bytes.ts'
import type { Field } from './fields.ts'

/**
 * The caller's span, as the headers of W3C Trace Context. Only sampled spans are propagated, so the others cost
 * nothing.
 */
export interface TraceContext {
  /** Version 00: `00-<trace id>-<span id>-<flags>`. */
  readonly traceparent: string
  /** The data of tracing vendors, such as the sampling rate: `key=value,key=value`. */
  readonly tracestate?: string
}

const SAMPLED = 1
const ID_BYTES = 24

/** W3C Trace Context §3.3.1: the form of an entry, their number, and the limits for truncation. */
const STATE_ENTRY = /^[a-z0-9][a-z0-9_*/@-]{0,255}=[\x20-\x2b\x2d-\x3c\x3e-\x7e]{1,256}$/
const STATE_ENTRIES_MAX = 32
const STATE_LENGTH_MAX = 512
const LONG_ENTRY_LENGTH = 128

/** @returns undefined for an invalid `traceparent`, and for a span that is not sampled */
export function parseTraceContext(traceparent: unknown, state?: unknown): TraceContext | undefined {
  if (typeof traceparent !== 'string') return undefined
  const [, traceId = '', spanId = '', flags = ''] =
    /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/.exec(traceparent) ?? []
  const isValid = /[^0]/.test(traceId) && /[^0]/.test(spanId) && (Number.parseInt(flags, 16) & SAMPLED) === SAMPLED
  if (!isValid) return undefined
  const tracestate = typeof state === 'string' ? validEntriesOf(state) : ''
  return tracestate === '' ? { traceparent } : { traceparent, tracestate }
}

/** Drops invalid entries. If the rest is too long, drops long entries first, then the last ones. */
function validEntriesOf(tracestate: string): string {
  const trimmed = tracestate.split(',').map((entry) => entry.trim())
  const entries = trimmed.filter((entry) => STATE_ENTRY.test(entry)).slice(0, STATE_ENTRIES_MAX)
  // The index -1 is the last entry.
  while (entries.join().length > STATE_LENGTH_MAX)
    entries.splice(entries.map((entry) => entry.length > LONG_ENTRY_LENGTH).lastIndexOf(true), 1)
  return entries.join()
}

/** The two ids in a `traceparent`, in hexadecimal. */
export function traceIdsOf(traceparent: string): { readonly traceId: string; readonly spanId: string } {
  return { traceId: traceparent.slice(3, 35), spanId: traceparent.slice(36, 52) }
}

/**
 * 25 bytes: trace id, span id, flags. Then the `tracestate` as a string, if there is one; so nothing may follow this
 * field.
 */
export const traceContextField: Field<TraceContext> = {
  write: (writer, { traceparent, tracestate }) => {
    const at = writer.reserve(ID_BYTES)
    const { traceId, spanId } = traceIdsOf(traceparent)
    writer.target.write(traceId + spanId, at, 'hex')
    writer.u8(Number.parseInt(traceparent.slice(53), 16))
    if (tracestate !== undefined) writer.text(tracestate)
  },
  read: (reader) => {
    const at = reader.take(ID_BYTES)
    const hex = reader.buffer.toString('hex', at, at + ID_BYTES)
    const text = `00-${hex.slice(0, 32)}-${hex.slice(32)}-${reader.u8().toString(16).padStart(2, '0')}`
    const tracestate = reader.remaining > 0 ? reader.text() : undefined
    const context = parseTraceContext(text, tracestate)
    if (context === undefined) throw new CodecError(`a trace context that is empty or not sampled: ${text}`)
    if (context.tracestate !== tracestate) throw new CodecError('a trace context has an invalid tracestate')
    return context
  },
}
