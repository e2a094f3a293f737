import { ESCAPES_HEADER, REPORT_HEADER } from '../../protocol/index.ts'
import type { AnswerHeaders } from './answer-headers.ts'

/** A ticket or a report as a transport delivers it: a string, nothing, or the values of a key in gRPC's metadata. */
export type Carried = string | readonly unknown[] | null | undefined

/** Undefined if nothing was carried. Anything but a single string gives the empty string, which is neither a ticket nor a report. */
export function carriedString(carried: Carried): string | undefined {
  const values: readonly unknown[] = Array.isArray(carried) ? carried : [carried]
  const [value] = values
  if (values.length > 1) return ''
  if (value === undefined || value === null) return undefined
  return typeof value === 'string' ? value : ''
}

/** The headers of an answer as one string of printable ASCII, for transports without headers. Neither of them contains a space. */
export function packReport(headers: ReadonlyMap<string, string>): string {
  return [REPORT_HEADER, ESCAPES_HEADER].flatMap((name) => headers.get(name) ?? []).join(' ')
}

export function unpackReport(report: Carried): AnswerHeaders {
  const [branches, escapes] = carriedString(report)?.split(' ') ?? []
  return { [REPORT_HEADER]: branches, [ESCAPES_HEADER]: escapes }
}
