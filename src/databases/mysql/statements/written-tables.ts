/** A table that a statement writes. */
export interface Target {
  /** As in the statement, perhaps quoted and qualified. */
  readonly table: string
  /** If set, the table is written only if it has this column. */
  readonly column?: string
}

/** Double quotes are those of the SQL mode ANSI_QUOTES. */
const PART = '(?:`(?:[^`]|``)+`|"(?:[^"]|"")+"|[\\w$\\x80-\\uffff]+)'
const NAME = String.raw`${PART}(?:\s*\.\s*${PART})*`
const STRING = String.raw`'[^'\\]*(?:\\[\s\S][^'\\]*)*'`
const OPTIONS = String.raw`\b\s*(?:(?:low_priority|high_priority|delayed|quick|ignore|into|history(?=\s+from))(?![\w$])\s*)*`

/** The common forms need no tokens. */
const ONE_TABLE = new RegExp(
  [
    `^(?:insert|replace)${OPTIONS}(${NAME})`,
    String.raw`^update${OPTIONS}(${NAME})\s+set\b`,
    String.raw`^delete${OPTIONS}from\b\s*(${NAME})(?:\s+where\b|$)`,
    String.raw`^load\s+(?:data|xml)\b[\s\S]*?\binto\s+table\b\s*(${NAME})`,
  ].join('|'),
  'i',
)
const USE = new RegExp(String.raw`^use\b\s*(${PART})`, 'i')
const MAY_JOIN = /^(?:update|delete|with)\b/i
const PARTS = new RegExp(PART, 'g')
const TOKENS = new RegExp(String.raw`${STRING}|${NAME}|\S`, 'g')
const IS_NAME = new RegExp(`^${PART}`)
const NO_ALIAS = /^(?:on|using|inner|cross|left|right|natural|use|force|index|key|for)$/i

/** A token, or the contents of parentheses. */
type Node = string | readonly Node[]

interface Reference {
  readonly table: string
  readonly alias: string
}

/**
 * The tables that one statement writes by name, without those that it only reads.
 *
 * @param text see `SqlStatement.sql`
 */
export function writtenTables(text: string): readonly Target[] {
  const match = ONE_TABLE.exec(text)
  if (match !== null) return [{ table: (match[1] ?? match[2] ?? match[3] ?? match[4])! }]
  if (!MAY_JOIN.test(text)) return []
  const nodes = parse(text)
  const start = nodes.findIndex((node) => is(node, /^(?:update|delete|select)$/i))
  const rest = nodes.slice(start + 1).filter((node) => !is(node, /^(?:low_priority|quick|ignore)$/i))
  const [clauses] = split(rest, /^(?:where|limit|returning)$/i)
  if (is(nodes[start], /^update$/i)) return updated(clauses!)
  return is(nodes[start], /^delete$/i) ? deleted(clauses!) : []
}

/** The tables that the statements of one string write. After a USE, each name includes its database. */
export function writtenTablesOfString(statements: readonly string[]): readonly Target[] {
  const targets: Target[] = []
  let database: string | undefined
  for (const statement of statements) {
    database = USE.exec(statement)?.[1] ?? database
    for (const target of writtenTables(statement)) {
      const isComplete = database === undefined || namesIn(target.table).length > 1
      targets.push(isComplete ? target : { ...target, table: `${database}.${target.table}` })
    }
  }
  return targets
}

/** The unquoted names in a text, such as the parts of a qualified name. */
export function namesIn(text: string): readonly string[] {
  return (text.match(PARTS) ?? []).map((part) =>
    /^[`"]/.test(part) ? part.slice(1, -1).replaceAll(part[0]!.repeat(2), part[0]!) : part,
  )
}

function updated(nodes: readonly Node[]): readonly Target[] {
  const [from = [], assignments = []] = split(nodes, /^set$/i)
  const all = references(from)
  return split(split(assignments, /^order$/i)[0]!, /^,$/).flatMap(([name]) => {
    const parts = namesIn(String(name))
    if (parts.length > 1) return resolve(parts.slice(0, -1), all)
    return all.map(({ table }) => ({ table, column: parts[0] ?? '' }))
  })
}

/** `DELETE a FROM a JOIN b`, `DELETE FROM a USING a JOIN b` or `DELETE FROM a`. */
function deleted(nodes: readonly Node[]): readonly Target[] {
  const [before = [], after = []] = split(nodes, /^from$/i)
  const using = after.findIndex((node) => is(node, /^using$/i))
  if (before.length === 0 && using === -1) return references(after).slice(0, 1)
  const [targets, from] = before.length > 0 ? [before, after] : [after.slice(0, using), after.slice(using + 1)]
  return split(targets, /^,$/).flatMap(([name]) => resolve(namesIn(String(name)), references(from)))
}

function resolve(parts: readonly string[], all: readonly Reference[]): readonly Target[] {
  const [name, database] = parts.toReversed()
  const exact = all.filter(({ alias }) => alias === name)
  const found = exact.length > 0 ? exact : all.filter(({ alias }) => alias.toLowerCase() === name?.toLowerCase())
  return found.length > 1 ? found.filter(({ table }) => namesIn(table).at(-2) === database) : found
}

function references(nodes: readonly Node[]): readonly Reference[] {
  return split(nodes, /^(?:,|join|straight_join)$/i).flatMap(([table = '', ...rest]) => {
    if (typeof table !== 'string') return is(table[0], /^(?:select|with|values|table)$/i) ? [] : references(table)
    // A function such as JSON_TABLE, or LATERAL.
    if (!IS_NAME.test(table) || Array.isArray(rest[0])) return []
    const next = rest.find((node) => typeof node === 'string' && !is(node, /^(?:as|partition)$/i))
    const alias = is(next, IS_NAME) && !is(next, NO_ALIAS) ? String(next) : table
    return [{ table, alias: namesIn(alias).at(-1)! }]
  })
}

function parse(text: string): readonly Node[] {
  const open: Node[][] = [[]]
  for (const token of text.match(TOKENS) ?? []) {
    if (token === '(') open.push([])
    else if (token === ')' && open.length > 1) open.at(-2)!.push(open.pop()!)
    else open.at(-1)!.push(token)
  }
  return open[0]!
}

function split(nodes: readonly Node[], separator: RegExp): readonly (readonly Node[])[] {
  const parts: Node[][] = [[]]
  for (const node of nodes) {
    if (is(node, separator)) parts.push([])
    else parts.at(-1)!.push(node)
  }
  return parts
}

function is(node: Node | undefined, form: RegExp): boolean {
  return typeof node === 'string' && form.test(node)
}
