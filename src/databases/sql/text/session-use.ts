import { NAME, type SqlStatement } from './sql-statement.ts'

/** A change of a setting, or in MySQL of a variable. */
export interface Setting {
  /** Undefined if the server computes it. `RESET ALL` changes `all`. */
  readonly name: string | undefined
  /** `unknown` if a parameter or an expression decides. */
  readonly scope: 'transaction' | 'session' | 'unknown'
  /** Whether the same SQL may assign another value the next time. */
  readonly isComputed?: boolean
}

/** What a statement does with the state of its session, as far as its SQL shows. */
export interface SessionUse {
  readonly settings: readonly Setting[]
  /** `lastval()` and `LAST_INSERT_ID()` read the last `id`, `currval()` that of one `sequence`, and `ROW_COUNT()` the last `result`. */
  readonly reads: readonly ('id' | 'sequence' | 'result')[]
  /** The bare name of the table for which it may generate an id, or empty if it names none. */
  readonly generatesId: string | undefined
  readonly lock: 'takes' | 'releases' | undefined
}

const READS = [
  ['id', /\b(?:last_insert_id|lastval) ?\( ?\)|@@(?:session\.)?(?:last_insert_id|identity)\b/i],
  ['sequence', /\bcurrval ?\(/i],
  ['result', /\b(?:row_count|found_rows) ?\(/i],
] as const
const GENERATES_ID =
  /^(?:insert|replace|merge|call|execute|load|copy)\b|\binsert into\b|\bnextval ?\(|\blast_insert_id ?\( ?[^ )]/i
const TAKES_LOCK = /^(?:pg_(?:try_)?advisory_lock|get_lock)$/
const RELEASES_LOCK = /^(?:pg_advisory_unlock(?:_all)?|release_lock|release_all_locks)$/

export function sessionUseOf(statement: SqlStatement): SessionUse {
  const { code, calls, syntax } = statement
  const has = (name: RegExp): boolean => calls.some((each) => name.test(each))
  return {
    settings: syntax.kind === 'postgres' ? postgresSettings(statement) : mysqlSettings(statement),
    reads: READS.filter(([, form]) => form.test(code)).map(([what]) => what),
    generatesId: GENERATES_ID.test(code) ? (statement.targets[0]?.at(-1)?.toLowerCase() ?? '') : undefined,
    lock: has(TAKES_LOCK) ? 'takes' : has(RELEASES_LOCK) ? 'releases' : undefined,
  }
}

const POSTGRES_SET = new RegExp(
  `^(?:re)?set (?:(local) |session (?!authorization))?(time zone|session authorization|xml option|${NAME})`,
  'i',
)

const PUNCTUATION = new RegExp(String.raw`\((?<=(${NAME}) ?\()|[(),[\]]`, 'g')

/** The settings that the special forms of SET change. Changing the session's user resets the role, too. */
const SPECIAL: ReadonlyMap<string, readonly string[]> = new Map([
  ['time.zone', ['timezone']],
  ['session.authorization', ['role', 'session_authorization']],
  ['session_authorization', ['role', 'session_authorization']],
  ['xml.option', ['xmloption']],
  ['schema', ['search_path']],
  ['names', ['client_encoding']],
  ['transaction', []],
  ['constraints', []],
])

function postgresSettings(statement: SqlStatement): readonly Setting[] {
  const [, local, name] = POSTGRES_SET.exec(statement.code) ?? []
  if (name !== undefined) return named(statement.nameOf(name), local === undefined ? 'session' : 'transaction')
  if (/^update (?:pg_catalog\.)?pg_settings\b/i.test(statement.code)) return [{ name: undefined, scope: 'session' }]
  if (!statement.calls.includes('set_config')) return []
  return argumentsOfCalls(statement, 'set_config').flatMap(([name = '', , isLocal = '']) => {
    const flag = constantOf(statement, isLocal) ?? ''
    const scope = /^(?:t|true|on|yes|1)$/.test(flag)
      ? 'transaction'
      : /^(?:f|false|off|no|0)$/.test(flag)
        ? 'session'
        : 'unknown'
    const constant = name.includes("'") ? constantOf(statement, name) : undefined
    return constant === undefined ? [{ name: undefined, scope }] : named(constant, scope)
  })
}

/** The arguments of each call of a function. */
function argumentsOfCalls(statement: SqlStatement, name: string): readonly (readonly string[])[] {
  const calls: string[][] = []
  const open: { readonly found: string[] | undefined; from: number }[] = []
  for (const { 0: token, 1: called, index } of statement.code.matchAll(PUNCTUATION)) {
    const inner = open.at(-1)
    if (token === '(' || token === '[') {
      const isCall = called !== undefined && statement.partsOf(called).at(-1) === name
      open.push({ found: isCall ? calls[calls.push([]) - 1] : undefined, from: index + 1 })
    } else if (inner !== undefined) {
      inner.found?.push(statement.code.slice(inner.from, index))
      inner.from = index + 1
      if (token !== ',') open.pop()
    }
  }
  return calls
}

function named(name: string, scope: Setting['scope']): readonly Setting[] {
  return (SPECIAL.get(name) ?? [name]).map((each) => ({ name: each, scope }))
}

/** The value of an argument that is one literal or word, perhaps with a cast. In lower case. */
function constantOf(statement: SqlStatement, argument: string): string | undefined {
  const token = /^[ (]*('\d+'|\w+)[ )]*(?::: ?\w+[ )]*)?$/.exec(argument)?.[1]
  return (token?.startsWith("'") ? statement.unquote(token) : token)?.toLowerCase()
}

const VARIABLE = String.raw`@ ?(?:${NAME}|'\d+')`
const VARIABLES = new RegExp(String.raw`(?<![\w@])${VARIABLE}`, 'g')
/** Any argument of a CALL may be an OUT parameter. */
const ASSIGNED = new RegExp(String.raw`${VARIABLE} ?:=|\binto ?(?:${VARIABLE}[, ]*)+|^call\b.*`, 'gi')
/** LOCAL is a synonym of SESSION here. */
const MYSQL_SET = new RegExp(
  String.raw`(?:^set\b|,(?=[^,()]*=)) ?(?!(?:@@)?(?:global|persist|persist_only|transaction)\b)(?:@@)?(?:(?:session|local)[ .])?(${VARIABLE}|${NAME}|\S)`,
  'gi',
)

function mysqlSettings(statement: SqlStatement): readonly Setting[] {
  const { verb, code } = statement
  if (verb === 'use') return [{ name: 'database', scope: 'session' }]
  const setting = (written: string, isComputed: boolean): Setting => {
    const name = statement.nameOf(written.replaceAll("'", '"'))
    return { name: written.startsWith('@') ? `@${name}` : name, scope: 'session', isComputed }
  }
  const set = verb === 'set' ? [...code.matchAll(MYSQL_SET)] : []
  const hasExpression = set.length > 0 && /=[^,=]*[(@]/.test(code)
  const assigned = code.includes('@') ? (code.match(ASSIGNED)?.join(' ').match(VARIABLES) ?? []) : []
  return [
    ...assigned.map((name) => setting(name, true)),
    ...set.map(([, name]) => setting(name!, hasExpression && name!.startsWith('@'))),
  ]
}
