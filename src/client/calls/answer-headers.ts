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
