/** Far deeper than any message of Concordat. */
export const JSON_DEPTH_MAX = 64

/**
 * Parses JSON from another process. Deeply nested JSON costs `JSON.parse` far more time and memory than its size
 * suggests, and overflows the stack of code that walks the result.
 *
 * @throws SyntaxError if it is malformed, longer than `charactersMax`, or nested too deeply
 */
export function parseJson(text: string, charactersMax = Number.POSITIVE_INFINITY): unknown {
  if (text.length > charactersMax) throw new SyntaxError(`it is longer than ${charactersMax} characters`)
  if (isTooDeep(text)) throw new SyntaxError(`it is nested deeper than ${JSON_DEPTH_MAX} levels`)
  return JSON.parse(text)
}

function isTooDeep(text: string): boolean {
  let depth = 0
  let isInString = false
  for (let at = 0; at < text.length && depth <= JSON_DEPTH_MAX; at++) {
    const character = text[at]
    if (character === '"') isInString = !isInString
    else if (isInString) at += character === '\\' ? 1 : 0
    else if (character === '[' || character === '{') depth += 1
    else if (character === ']' || character === '}') depth -= 1
  }
  return depth > JSON_DEPTH_MAX
}
