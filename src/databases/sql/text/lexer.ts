// Every pattern in this folder takes linear time, because SQL may contain a user's text.

/** The lexical rules of a session. */
export interface Syntax {
  readonly kind: 'postgres' | 'mysql'
  /** Whether a backslash escapes a quote in an ordinary string. */
  readonly hasBackslashEscapes: boolean
}

export const POSTGRES_SYNTAX: Syntax = { kind: 'postgres', hasBackslashEscapes: false }
export const MYSQL_SYNTAX: Syntax = { kind: 'mysql', hasBackslashEscapes: true }

/** Stands for each delimiter of an executable comment. MySQL's code can have no other backtick. */
export const EXECUTABLE = '`'

export interface Lexed {
  /** The SQL without comments and leading rows of constants. A literal is `'7'` and a quoted name `"7"`, where the number is an index in `quoted`. */
  readonly code: string
  /** The literals and the quoted names, with their quotes. */
  readonly quoted: readonly string[]
  /** False if a quote or a comment never ends. Its content then counts as code. */
  readonly isClosed: boolean
}

/** The beginning of a literal, a quoted name or a comment, or the end of an executable comment; or VALUES. */
const TOKENS = {
  postgres: /['"]|--|\/\*|(?<![\w$\x80-\uffff])(?:e'|values\b|\$(?:[a-z_\x80-\uffff][\w\x80-\uffff]*)?\$)/gi,
  mysql: /['"`#]|--(?![!-\uffff])|\/\*(?:M?!\d*)?|\*\/(?!\*)|\b(?:values|VALUES)\b/g,
}
const LINE_END = { postgres: /[\n\r]|$/g, mysql: /\n|$/g }
const COMMENT_DELIMITER = { postgres: /\/\*|\*\//g, mysql: /\*\//g }

/** A row of constants before another row. It shows nothing, and a bulk insert has thousands. The bounds limit the stack of the search. */
const rowOf = (literal: string): RegExp =>
  new RegExp(String.raw`\s*\((?:'${literal}'|[\d\s,.?]|-(?!-)|\$\d|null|default|true|false){0,9999}\)\s*,`, 'iy')
const ROW = { standard: rowOf("[^']*"), escaping: rowOf(String.raw`[^'\\]*(?:\\[^][^'\\]*){0,999}`) }

/** In PostgreSQL, a string continues after white space that has a line break. */
const CONTINUATION = /[ \t\f]*(?:--[^\n\r]*)?[\n\r](?:\s|--[^\n\r]*[\n\r])*'/y

/**
 * Separates code from literals, quoted names and comments, so that no pattern can take one of those for a command.
 *
 * @example
 * lex("select ';' -- done", POSTGRES_SYNTAX) // { code: "select '0'  ", quoted: ["';'"], isClosed: true }
 */
export function lex(text: string, syntax: Syntax): Lexed {
  const usual = scan(text, syntax)
  // The server would refuse an open quote, unless this session treats backslashes the other way.
  const other = usual.isClosed ? usual : scan(text, { ...syntax, hasBackslashEscapes: !syntax.hasBackslashEscapes })
  return other.isClosed ? other : usual
}

function scan(text: string, syntax: Syntax): Lexed {
  const quoted: string[] = []
  let [code, at] = ['', 0]
  for (let found = find(TOKENS[syntax.kind], text, at); found !== null; found = find(TOKENS[syntax.kind], text, at)) {
    const { 0: token, index } = found
    const end = endOf(token, text, index + token.length, syntax)
    if (end === undefined) return { code: code + text.slice(at).replace(/['"`]/g, ' '), quoted, isClosed: false }
    code += text.slice(at, index)
    if (token === '"' || token === '`') code += ` "${quoted.push(text.slice(index, end)) - 1}" `
    else if (token.endsWith("'") || token.endsWith('$')) code += `'${quoted.push(text.slice(index, end)) - 1}'`
    else if (/^v/i.test(token)) code += token
    else code += token === '*/' || token.includes('!') ? EXECUTABLE : ' '
    at = end
  }
  return { code: code + text.slice(at), quoted, isClosed: true }
}

/** The position after whatever `token` begins; undefined if that never ends. */
function endOf(token: string, text: string, from: number, { kind, hasBackslashEscapes }: Syntax): number | undefined {
  switch (token) {
    case "'":
      return quoteEnd(text, from, token, hasBackslashEscapes)
    case '"':
      return quoteEnd(text, from, token, kind === 'mysql' && hasBackslashEscapes)
    case '`':
      return quoteEnd(text, from, token, false)
    case '#':
    case '--':
      return find(LINE_END[kind], text, from)?.index
    case '/*':
      return commentEnd(text, from, COMMENT_DELIMITER[kind])
    case "e'":
    case "E'":
      return escapeStringEnd(text, from)
    default:
      if (/^v/i.test(token)) return rowsEnd(text, from, hasBackslashEscapes ? ROW.escaping : ROW.standard)
      return token.startsWith('$') ? after(token, text, from) : from
  }
}

function rowsEnd(text: string, from: number, row: RegExp): number {
  let at = from
  for (row.lastIndex = at; row.test(text);) at = row.lastIndex
  return at
}

function commentEnd(text: string, from: number, delimiter: RegExp): number | undefined {
  let at = from
  for (let depth = 1; depth > 0;) {
    const found = find(delimiter, text, at)
    if (found === null) return undefined
    depth += found[0] === '/*' ? 1 : -1
    at = found.index + 2
  }
  return at
}

function quoteEnd(text: string, from: number, quote: string, hasEscapes: boolean): number | undefined {
  for (let at = text.indexOf(quote, from); at !== -1; at = text.indexOf(quote, at + 1)) {
    let backslashes = 0
    while (hasEscapes && text[at - backslashes - 1] === '\\') backslashes += 1
    if (backslashes % 2 === 1) continue
    if (text[at + 1] !== quote) return at + 1
    at += 1
  }
  return undefined
}

function escapeStringEnd(text: string, from: number): number | undefined {
  let end = quoteEnd(text, from, "'", true)
  while (end !== undefined && find(CONTINUATION, text, end) !== null)
    end = quoteEnd(text, CONTINUATION.lastIndex, "'", true)
  return end
}

function after(delimiter: string, text: string, from: number): number | undefined {
  const index = text.indexOf(delimiter, from)
  return index === -1 ? undefined : index + delimiter.length
}

function find(pattern: RegExp, text: string, from: number): RegExpExecArray | null {
  pattern.lastIndex = from
  return pattern.exec(text)
}
