/** The lexical rules of a session. */
export interface Syntax {
  readonly kind: 'postgres' | 'mysql'
  /** Whether a backslash escapes a quote in an ordinary string. */
  readonly hasBackslashEscapes: boolean
}

export const POSTGRES_SYNTAX: Syntax = { kind: 'postgres', hasBackslashEscapes: false }
export const MYSQL_SYNTAX: Syntax = { kind: 'mysql', hasBackslashEscapes: true }

const SEPARATOR_OR_COMMENT = /[;#]|--|\/\*/

/** A semicolon, or the beginning of a string, a quoted name or a comment. */
const TOKENS = {
  postgres: /[;'"]|--|\/\*|(?<![\w$\x80-\uffff])(?:e'|\$(?:[a-z_\x80-\uffff][\w\x80-\uffff]*)?\$)/gi,
  mysql: /[;'"`#]|--(?![!-\uffff])|\/\*(?:M?!\d*)?|\*\/(?!\*)/g,
}
const LINE_END = { postgres: /[\n\r]|$/g, mysql: /\n|$/g }
const COMMENT_DELIMITER = { postgres: /\/\*|\*\//g, mysql: /\*\//g }
const QUOTE_OR_BACKSLASH = /['"`\\]/g

/** In PostgreSQL, a string continues after white space that has a line break. */
const CONTINUATION = /[ \t\f]*(?:--[^\n\r]*)?[\n\r](?:\s|--[^\n\r]*[\n\r])*'/y

/** A routine whose body has statements, each with a semicolon, and then END. */
const OPEN_BODY = /^create\s+(?:or\s+replace\s+)?(?:function|procedure)\b[\s\S]*\bbegin\s+atomic\b(?!\s+end$)/i

/**
 * The statements in a string, trimmed and without comments. String literals may be emptied. MySQL's executable comments count as
 * SQL.
 *
 * @example
 * splitStatements("insert into t values ('; end'); -- done\n commit", POSTGRES_SYNTAX) // ["insert into t values ('')", 'commit']
 */
export function splitStatements(text: string, syntax: Syntax): readonly string[] {
  // For an INSERT of 1 MB with string literals, this takes 2 ms instead of 15.
  if (!SEPARATOR_OR_COMMENT.test(text)) return [text.trim()]
  const usual = scan(text, syntax)
  // The server would refuse an open quote, unless this session treats backslashes the other way.
  const other = usual.isClosed ? usual : scan(text, { ...syntax, hasBackslashEscapes: !syntax.hasBackslashEscapes })
  const statements = (other.isClosed ? other : usual).parts.map((part) => part.trim()).filter((part) => part !== '')
  return syntax.kind === 'postgres' ? withoutBodies(statements) : statements
}

/** The same with all string literals emptied, so that a user's text can't look like SQL. */
export function splitWithoutLiterals(text: string, syntax: Syntax): readonly string[] {
  return splitStatements(`${text}\n;`, syntax)
}

function scan(text: string, syntax: Syntax): { readonly parts: readonly string[]; readonly isClosed: boolean } {
  const parts: string[] = []
  let [part, at] = ['', 0]
  for (let found = find(TOKENS[syntax.kind], text, at); found !== null; found = find(TOKENS[syntax.kind], text, at)) {
    const { 0: token, index } = found
    part += text.slice(at, index)
    const end = endOf(token, text, index + token.length, syntax)
    if (end === undefined) return { parts: [...parts, part], isClosed: false }
    if (token === ';') {
      parts.push(part)
      part = ''
    } else if (token === '"' || token === '`') part += text.slice(index, end)
    else part += token.endsWith("'") || token.endsWith('$') ? "''" : ' '
    at = end
  }
  return { parts: [...parts, part + text.slice(at)], isClosed: true }
}

/** The position after whatever `token` begins; undefined if that never ends. */
function endOf(token: string, text: string, from: number, { kind, hasBackslashEscapes }: Syntax): number | undefined {
  switch (token) {
    case '#':
    case '--':
      return find(LINE_END[kind], text, from)?.index
    case '/*':
      return commentEnd(text, from, COMMENT_DELIMITER[kind])
    case '`':
      return quoteEnd(text, from, token, false)
    case '"':
      return quoteEnd(text, from, token, kind === 'mysql' && hasBackslashEscapes)
    case "'":
      return quoteEnd(text, from, token, hasBackslashEscapes)
    case "e'":
    case "E'":
      return escapeStringEnd(text, from)
    default:
      return token.startsWith('$') ? after(token, text, from) : from
  }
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
  for (let found = find(QUOTE_OR_BACKSLASH, text, from); found !== null;) {
    const { 0: character, index } = found
    const escapesNext = character === quote ? text[index + 1] === quote : hasEscapes && character === '\\'
    if (character === quote && !escapesNext) return index + 1
    found = find(QUOTE_OR_BACKSLASH, text, index + (escapesNext ? 2 : 1))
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

/** Drops the rest of each `BEGIN ATOMIC … END`, whose END is no COMMIT. */
function withoutBodies(statements: readonly string[]): readonly string[] {
  let isInBody = false
  return statements.filter((statement) => {
    const isKept = !isInBody
    isInBody = isInBody ? statement.toLowerCase() !== 'end' : OPEN_BODY.test(statement)
    return isKept
  })
}
