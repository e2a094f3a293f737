import { EXECUTABLE, lex, type Syntax } from './lexer.ts'

/** Matches a name in a statement's `code`, perhaps quoted and qualified. */
export const NAME = String.raw`[\w$."\x80-\uffff]+`

const PARTS = /"\d+"|[\w$\x80-\uffff]+/g

/** In MariaDB, these run the statement that follows them. */
const PREFIX =
  /^(?:set statement\b.*?\bfor\b ?|analyze (?:format ?= ?\w+ )?(?=(?:select|insert|update|delete|replace|with)\b))+/i

/** The names before a parenthesis, except types, aliases and tables; and the procedure of a CALL. */
const CALLS = new RegExp(
  String.raw`\((?<=(?<!\b(?:as|into|copy|table|ordinality) |:: ?|${NAME.slice(0, -1)})(${NAME}) ?\()|\bcall (${NAME})`,
  'gi',
)

const OPTIONS = '(?: (?:low_priority|high_priority|delayed|quick|ignore|history(?= from)))*'
const ONE_TARGET = new RegExp(
  String.raw`(?:\b(?:insert|replace|merge|update(?<!\b(?:for|key|do) update)|delete(?=${OPTIONS} from))${OPTIONS}(?: into| from)?(?: table)?|\binto table|^copy)(?: only\b ?\(? ?| )(${NAME})`,
  'gi',
)
/** Captures a list of tables, any of which may be written. */
const TARGET_LIST = {
  postgres: /^truncate(?: table)?\b(.*)/i,
  mysql: new RegExp(
    String.raw`^(?:with\b.*?\) ?)?(?:update|delete|truncate(?: table)?)\b${OPTIONS}(?: from\b)?(.*?)(?:\b(?:set|where|order by|returning)\b|$)`,
    'i',
  ),
}
const LISTED = new RegExp(String.raw`(?:^|,|\b(?:(?:straight_)?join|from|using)\b)[ (]*(?:only\b[ (]*)?(${NAME})`, 'gi')

/** One statement, in a form that is safe for regular expressions. */
export class SqlStatement {
  /** See `Lexed`. Words are separated by one space, and the parts of a name by a dot alone. */
  readonly code: string
  /** The first word, in lower case. */
  readonly verb: string
  readonly syntax: Syntax
  readonly #quoted: readonly string[]
  #calls: readonly string[] | undefined
  #targets: readonly (readonly string[])[] | undefined

  constructor(code: string, quoted: readonly string[], syntax: Syntax) {
    const tidy = code.replace(/\s{2,}|[^\S ]/g, ' ').replace(/ \. ?|\. /g, '.')
    this.code = syntax.kind === 'mysql' ? tidy.trim().replace(PREFIX, '') : tidy.trim()
    this.verb = /^[( ]*(\w*)/.exec(this.code)![1]!.toLowerCase()
    this.syntax = syntax
    this.#quoted = quoted
  }

  /** The routines that it calls, and the keywords before a parenthesis. In lower case, with any schema but `pg_catalog`. */
  get calls(): readonly string[] {
    this.#calls ??= [...new Set(captured(CALLS, this.code))].map((name) =>
      this.nameOf(name).replace(/^pg_catalog\./, ''),
    )
    return this.#calls
  }

  /** The tables that it writes by name. Of a join in MySQL's UPDATE or DELETE, that is every table and some aliases. */
  get targets(): readonly (readonly string[])[] {
    if (this.#targets !== undefined) return this.#targets
    const mayList = ['update', 'delete', 'with', 'truncate'].includes(this.verb)
    const list = mayList ? TARGET_LIST[this.syntax.kind].exec(withoutSubqueries(this.code))?.[1] : undefined
    const found = list === undefined ? captured(ONE_TARGET, this.code) : captured(LISTED, list)
    this.#targets = found.map((name) => this.partsOf(name)).filter((parts) => parts.length > 0)
    return this.#targets
  }

  /** Every word and quoted name, in lower case. */
  get names(): ReadonlySet<string> {
    return new Set(this.partsOf(this.code).map((part) => part.toLowerCase()))
  }

  /** The values of its literals. In MySQL, double quotes may enclose one too. */
  get literals(): readonly string[] {
    const found = this.code.match(this.syntax.kind === 'mysql' ? /'\d+'|"\d+"/g : /'\d+'/g) ?? []
    return found.map((token) => this.unquote(token))
  }

  /** The unquoted parts of a name in `code`, in the case in which the server looks them up. */
  partsOf(name: string): readonly string[] {
    return (name.match(PARTS) ?? []).map((part) => {
      if (part.startsWith('"')) return this.unquote(part)
      return this.syntax.kind === 'mysql' ? part : part.replace(/[A-Z]+/g, (letters) => letters.toLowerCase())
    })
  }

  /** A name in `code`, unquoted and in lower case. */
  nameOf(name: string): string {
    return this.partsOf(name).join('.').toLowerCase()
  }

  /** The literal or the quoted name for which a token of `code` stands, as it was written. */
  written(token: string): string {
    return this.#quoted[Number(token.slice(1, -1))]!
  }

  /** Its value. Of the escapes, only those of quotes and white space are resolved. */
  unquote(token: string): string {
    const written = this.written(token)
    const quote = written.at(-1)!
    const start = written.indexOf(quote, quote === '$' ? 1 : 0) + 1
    if (quote === '$') return written.slice(start, -start)
    const value = written.slice(start, -1).replaceAll(quote + quote, quote)
    const hasEscapes = quote === "'" && (start > 1 || this.syntax.hasBackslashEscapes)
    return hasEscapes ? value.replace(/\\(.)/gs, (_, next) => ('nrt'.includes(next) ? '\n' : next)) : value
  }

  /** A statement that consists of parts of this one's code. */
  with(code: string): SqlStatement {
    return new SqlStatement(code, this.#quoted, this.syntax)
  }
}

/** The name in each match. For a short statement, `matchAll` would take several times as long. */
function captured(pattern: RegExp, code: string): readonly string[] {
  const names: string[] = []
  for (let found = pattern.exec(code); found !== null; found = pattern.exec(code)) names.push(found[1] ?? found[2]!)
  return names
}

function withoutSubqueries(code: string): string {
  let [rest, from, depth] = ['', 0, 0]
  for (const { 0: token, index } of code.matchAll(/\( ?(?:select|with)\b|[()]/gi)) {
    if (depth === 0 && token.length > 1) rest += code.slice(from, index + 1)
    else if (depth === 0) continue
    depth += token === ')' ? -1 : 1
    from = index
  }
  return depth === 0 ? rest + code.slice(from) : rest
}

export interface Split {
  readonly statements: readonly SqlStatement[]
  /**
   * Which executable comments MySQL skips depends on its version. In `statements` they all count as code. Here a statement also begins
   * at each of their delimiters.
   */
  readonly variants: readonly SqlStatement[]
  /** See `Lexed`. */
  readonly isClosed: boolean
}

export function split(text: string, syntax: Syntax): Split {
  const { code, quoted, isClosed } = lex(text, syntax)
  const of = (parts: readonly string[]): readonly SqlStatement[] =>
    parts.map((part) => new SqlStatement(part, quoted, syntax)).filter(({ code }) => code !== '')
  if (syntax.kind === 'postgres') return { statements: of(withWholeBodies(code.split(';'))), variants: [], isClosed }
  const variants = code.includes(EXECUTABLE) ? of(code.replaceAll(EXECUTABLE, ';').split(';')) : []
  return { statements: of(code.replaceAll(EXECUTABLE, ' ').split(';')), variants, isClosed }
}

/** A routine whose body has statements, each with a semicolon, and then END. */
const OPEN_BODY = /^\s*create\s+(?:or\s+replace\s+)?(?:function|procedure)\b.*\bbegin\s+atomic\b(?!\s+end\s*$)/is

/** Keeps each `BEGIN ATOMIC … END` in one piece, because its END is no COMMIT. */
function withWholeBodies(parts: readonly string[]): readonly string[] {
  const whole: string[] = []
  let isInBody = false
  for (const part of parts) {
    whole.push(isInBody ? `${whole.pop()};${part}` : part)
    isInBody = isInBody ? !/^\s*end\s*$/i.test(part) : OPEN_BODY.test(part)
  }
  return whole
}

/** The statements whose literals are code. */
const HAS_BODY = {
  postgres: /^(?:do|create (?:or replace )?(?:function|procedure))\b/i,
  mysql: /^(?:execute immediate|prepare)\b/i,
}
/** MariaDB runs compound statements outside of stored programs too. */
const COMPOUND = /^(?:\S+ ?: ?)?(?:begin|if|else|elseif|case|when|while|repeat|loop|for)\b/i
const BEFORE_STATEMENT = /\b(?:begin(?: not atomic)?|then|else|loop|do(?! update| nothing| ?')|repeat(?! ?\())\b/i
const DEPTH_MAX = 4

/**
 * The statements together with those inside of them: in blocks, in the bodies of routines, and in strings that are executed.
 *
 * @param skips omits a statement with all that is inside of it
 * @param depth the number of bodies around the statements
 */
export function unfold(
  statements: readonly SqlStatement[],
  skips?: (statement: SqlStatement) => boolean,
  depth = 0,
): readonly SqlStatement[] {
  // A body may build the SQL of its EXECUTE from any of its strings.
  const isDynamic = depth > 0 && statements.some(({ code }) => /\bexecute\b/i.test(code))
  const isBlock = ({ code, syntax }: SqlStatement) => depth > 0 || (syntax.kind === 'mysql' && COMPOUND.test(code))
  const pieces = statements.flatMap((each) =>
    isBlock(each) ? each.code.split(BEFORE_STATEMENT).map((part) => each.with(part)) : each,
  )
  return pieces.flatMap((each) => {
    if (each.code === '' || skips?.(each) === true) return []
    const hasCode = isDynamic ? each.verb !== 'raise' : HAS_BODY[each.syntax.kind].test(each.code)
    const bodies = hasCode && depth < DEPTH_MAX ? each.literals : []
    return [each, ...bodies.flatMap((body) => statementsInBody(body, each.syntax, skips, depth + 1))]
  })
}

/** The same for the body of a routine, a trigger or a view. */
export function statementsInBody(
  body: string,
  syntax: Syntax,
  skips?: (statement: SqlStatement) => boolean,
  depth = 1,
): readonly SqlStatement[] {
  const { statements, variants } = split(body, syntax)
  return unfold([...statements, ...variants], skips, depth)
}
