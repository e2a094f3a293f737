/** Node and undici pass headers as an object, or as an array in which names and values alternate. Anything else has none. */
export function headerPairs(headers: unknown): readonly (readonly [name: unknown, value: unknown])[] {
  if (!Array.isArray(headers)) return typeof headers === 'object' && headers !== null ? Object.entries(headers) : []
  return headers.flatMap((name: unknown, index) => (index % 2 === 0 ? [[name, headers[index + 1]] as const] : []))
}
