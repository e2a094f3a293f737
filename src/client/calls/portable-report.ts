import { ESCAPES_HEADER, REPORT_HEADER } from '../../protocol/index.ts'

/** The headers of an HTTP answer, as `fetch`, `node:http`, axios, got and undici return them. */
export type AnswerHeaders =
  { get(name: string): unknown } | Readonly<Record<string, string | readonly string[] | undefined>>

/** The one value of a header; undefined when there is none, or more than one. @param name in lower case */
export function headerIn(headers: AnswerHeaders, name: string): string | undefined {
  const given: unknown =
    typeof headers.get === 'function' ? headers.get(name) : (headers as Record<string, unknown>)[name]
  const value: unknown = Array.isArray(given) && given.length === 1 ? given[0] : given
  return typeof value === 'string' ? value : undefined
}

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
