/**
 * Decodes a text file in UTF-8, or in UTF-16 as Windows may save it, with or without a byte-order mark. Invalid bytes
 * become U+FFFD.
 */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes)
}

/** Our files begin with an ASCII character, so a zero byte next to it means UTF-16 even without a mark. */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be'
  return 'utf-8'
}

/** Characters that move a terminal's cursor, start an escape sequence or a line, or reverse the text around them. */
const UNPRINTABLE = /[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu

/** Escapes control characters as JSON does, so that a terminal displays them. Valid JSON keeps its meaning. */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (character) =>
    character === '\n' ? '\\n' : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

const LISTED_MAX = 5

/** The first few items, for a message. */
export function listSome(items: readonly string[]): string {
  const more = items.length > LISTED_MAX ? ` and ${items.length - LISTED_MAX} more` : ''
  return `${items.slice(0, LISTED_MAX).join(', ')}${more}`
}

/** Shortens a caller's string for a message or a log line. */
export function truncate(text: string, charactersMax: number): string {
  return text.length <= charactersMax ? text : `${text.slice(0, charactersMax - 1)}…`
}

/**
 * Parses a number that a person or a template has written, where a whole one is expected. Returns NaN for `250.000`, because
 * the point may separate thousands.
 */
export function parseNumber(text: string): number {
  const plain = text.trim().replace(/(?<=\d)_(?=\d)/g, '')
  return plain === '' || /\.\d{2,}$/.test(plain) ? Number.NaN : Number(plain)
}
