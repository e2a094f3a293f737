// Every pattern here takes linear time, because SQL may contain a user's text.

/** A block comment with others inside, as PostgreSQL allows. */
function nestedComment(depth: number): string {
  return String.raw`/\*(?:(?!\*/|/\*)[\s\S]${depth === 0 ? '' : `|${nestedComment(depth - 1)}`})*\*/`
}

const blank = (comment: string): string => String.raw`(?:[\s;]|(?:--|#)[^\n]*\n|${comment})*`

/** Matches white space and comments at the start of a string, by the rules of MySQL or of PostgreSQL. */
export const LEADING = `^(?:${blank(String.raw`/\*(?:(?!\*/)[\s\S])*\*/`)}|${blank(nestedComment(8))})`

/** Matches white space and a few short comments between two words. */
export const BLANK = String.raw`\s*(?:(?:(?:--|#)[^\n]{0,200}\n|/\*(?:(?!\*/|/\*)[\s\S]){0,200}\*/)\s*){0,4}`

/** Matches the beginning of any statement in a result of `markStarts`. */
export const START = String.raw`(?:^|;)\s*`

const MAY_HAVE_COMMENT = /#|--|\/\*/
const SPACE = /\s/

/**
 * Inserts a semicolon wherever a statement may begin behind comments. It ignores quotes, because a DO block or a routine has its
 * statements in a string. So a semicolon or a comment may be none, and all readings are followed at once.
 */
export function markStarts(text: string): string {
  // For an INSERT of 1 MB, this takes 2 ms instead of 10.
  if (!MAY_HAVE_COMMENT.test(text)) return text
  let [marked, copied] = ['', 0]
  let [isAtStart, isInLine, isNested] = [true, false, false]
  /** Where the content of the open block comment begins. One that contains another may end at any delimiter. */
  let contentAt = Number.POSITIVE_INFINITY
  for (let at = 0; at < text.length; at++) {
    const character = text[at]!
    const closes = character === '/' && text[at - 1] === '*' && at > contentAt
    if (closes && !isNested) contentAt = Number.POSITIVE_INFINITY
    let isNextAtStart = character === ';' || closes || (isInLine && (character === '\n' || character === '\r'))
    isInLine &&= character !== '\n'
    const opens = character === '/' && text[at + 1] === '*'
    isNested ||= opens && at >= contentAt
    if (isAtStart) {
      if (opens) contentAt = Math.min(contentAt, at + 2)
      else if (character === '#' || text.startsWith('--', at)) isInLine = true
      else if (SPACE.test(character)) isNextAtStart = true
      else if (character !== ';') [marked, copied] = [`${marked}${text.slice(copied, at)};`, at]
    }
    isAtStart = isNextAtStart
  }
  return marked + text.slice(copied)
}

const CHARACTERS_MAX = 120

/** Quotes, dollar quotes, comments and numbers; not `$1`, not digits inside a name. */
const VALUE = /'|"|\$\w*\$|--|\/\*|#|(?<![\w$])\d/

/**
 * The beginning of a statement, up to the first thing that may be a value: an operator sees what kind of work waits,
 * and no data leaves its database. Double quotes count as values: in MySQL they may be.
 *
 * @example
 * statementHead("update seats set taken_by = 'Ann' where id = 7") // 'update seats set taken_by = …'
 */
export function statementHead(text: string | null | undefined): string | undefined {
  if (text === null || text === undefined) return undefined
  const line = text.replace(/\s+/g, ' ').trim()
  const end = Math.min(VALUE.exec(line)?.index ?? line.length, CHARACTERS_MAX)
  const head = line.slice(0, end)
  if (head === '') return undefined
  return end < line.length ? `${head.trimEnd()} …` : head
}

const PLAIN_READ =
  /^\s*(?:select|show)\b(?![\s\S]*(?:\b(?:for|into|lock)\b|\((?<![(,=<>] *\()(?<!\b(?:distinct|count|sum|min|max|avg|coalesce|lower|upper|now|cast|exists|any|select|from|join|on|as|in|where|and|or|not)\s*\()|;\s*\S))/i

/** Whether this is a query without locks or unknown functions, which a rollback does not affect. */
export function isPlainRead(text = ''): boolean {
  return PLAIN_READ.test(text)
}
