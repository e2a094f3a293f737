import { RecentMap } from '../../../base/index.ts'
import type { Syntax } from './lexer.ts'
import { isPlainRead, ROW_LOCK } from './plain-reads.ts'
import { type SessionUse, sessionUseOf } from './session-use.ts'
import { NAME, type SqlStatement, split, unfold } from './sql-statement.ts'

/** A statement with which an ORM runs a transaction of its own. */
export interface Control {
  readonly kind: 'begin' | 'commit' | 'rollback' | 'setTransaction'
  /** Spelled as in `IsolationLevel`. */
  readonly level?: string
  readonly access?: 'read only' | 'read write'
  readonly hasOtherOptions: boolean
}

export interface SavepointEvent {
  readonly kind: 'savepoint' | 'release' | 'rollbackTo'
  /** Unquoted and in lower case, so a branch may abort unnecessarily if two names differ only in that. Empty if the SQL does not show it. */
  readonly name: string
}

/** What a string of SQL shows about itself. What happens inside of a function or a trigger is not seen. */
export interface SqlFacts {
  readonly text: string
  readonly syntax: Syntax
  /** The statements that the server answers, in order. */
  readonly statements: readonly SqlStatement[]
  /** The same, and those that they are if the server skips an executable comment. */
  readonly readings: readonly SqlStatement[]
  /** Whatever may run a query now, also inside of another statement; see `unfold`. */
  readonly executed: readonly SqlStatement[]
  /** One for each of `executed`. */
  readonly sessionUses: readonly SessionUse[]
  /** Whether it has only queries without locks, writes or unknown functions. */
  readonly isPlainRead: boolean
  /** Defined if the string is that one statement. */
  readonly control: Control | undefined
  readonly savepoints: readonly SavepointEvent[]
  /** The keyword of the first statement that would end the transaction, or begin another. */
  readonly ending: string | undefined
  /** Whether it may take a lock or send a notification. */
  readonly affectsOthers: boolean
  /** Whether it may change the session for its next user. */
  readonly changesSession: boolean
  /** Whether the server may read SQL in another way afterwards. */
  readonly changesSyntax: boolean
  /** What it does in another session, which commits by itself. For example, `calls dblink()`. */
  readonly remoteCall: string | undefined
}

const ORDINARY = /^\s*(?:select|insert|update|delete|with)(?:\s|$)/i

const SHORT_CHARACTERS_MAX = 4_000
const short = new RecentMap<string, SqlFacts>(500)
/** By their length. An entry only has to last while its statement passes the layers. */
const long = new RecentMap<number, WeakRef<SqlFacts>>(64)

/** Reads a string of SQL. Further calls with the same string are nearly free. */
export function classify(text: string, { kind, hasBackslashEscapes }: Syntax): SqlFacts {
  const isShort = text.length <= SHORT_CHARACTERS_MAX
  const known = isShort ? short.get(text) : long.get(text.length)?.deref()
  const isKnown = known?.text === text && known.syntax.kind === kind
  if (isKnown && (known.syntax.hasBackslashEscapes === hasBackslashEscapes || !text.includes('\\'))) return known
  // A copy, because a driver updates the syntax of its session.
  const facts = read(text, { kind, hasBackslashEscapes })
  if (isShort) short.set(text, facts)
  else long.set(text.length, new WeakRef(facts))
  return facts
}

/** Only the statements, for strings that do not recur, such as those with the name of a branch. */
export function statementsOf(text: string, syntax: Syntax): readonly SqlStatement[] {
  return (text.length <= SHORT_CHARACTERS_MAX ? split : classify)(text, syntax).statements
}

/** Whether a string evidently is one query or write. Outside of transactions that is all there is to know, and it takes no scan. */
export function isOrdinary(text: string): boolean {
  const end = text.indexOf(';')
  return ORDINARY.test(text) && (end === -1 || end === text.trimEnd().length - 1)
}

const ENDING = {
  postgres: /^(commit|end|abort|rollback(?! (?:work |transaction )?to\b)|begin|(?:start|prepare) transaction)\b/i,
  // The server refuses most of them by itself (1399).
  mysql: /^(commit|rollback(?! (?:work )?to\b)|begin|start transaction|xa)\b/i,
}

/** These statements run no query, unless they fill a new table or materialized view. */
const DEFINITION =
  /^(?:alter|comment|drop|grant|revoke|create(?! (?:\w+ ){0,3}(?:table|materialized)\b.*\b(?:as|select)\b))\b/i

function read(text: string, syntax: Syntax): SqlFacts {
  const { statements, variants, isClosed } = split(text, syntax)
  const readings = [...statements, ...variants]
  const isFlat = readings.every(({ verb }) => ORDINARY.test(verb))
  const executed = isFlat ? readings : unfold(readings, ({ code }) => DEFINITION.test(code))
  const sessionUses = executed.map(sessionUseOf)
  // The body of a new routine may run in the same transaction.
  const all = isFlat ? readings : unfold(readings)
  const uses = isFlat ? sessionUses : all.map(sessionUseOf)
  const isCertain = isClosed && variants.length === 0 && statements.length > 0
  return {
    text,
    syntax,
    statements,
    readings,
    executed,
    sessionUses,
    isPlainRead: isCertain && statements.every(isPlainRead),
    control: isCertain && statements.length === 1 ? controlOf(statements[0]!) : undefined,
    savepoints: statements.map(savepointOf).filter((event) => event !== undefined),
    ending: keywordIn(readings, ENDING[syntax.kind]),
    affectsOthers: all.some(affectsOthers),
    changesSession: all.some((each, index) => changesSession(each, uses[index]!)),
    changesSyntax:
      syntax.kind === 'postgres' && uses.some(({ settings }) => settings.some(({ name }) => SYNTAX_SETTINGS.has(name))),
    remoteCall: syntax.kind === 'postgres' ? dblinkCallIn(executed, statements) : undefined,
  }
}

/** A computed name may be any. */
const SYNTAX_SETTINGS: ReadonlySet<string | undefined> = new Set(['standard_conforming_strings', 'all', undefined])

/** What `pattern` captures in the first statement that it matches, in upper case. */
export function keywordIn(statements: readonly SqlStatement[], pattern: RegExp): string | undefined {
  const found = statements.find(({ code }) => pattern.test(code))
  return found && (pattern.exec(found.code)![1] ?? found.verb).toUpperCase()
}

const PLAIN_END = /^(?:(commit|end)|rollback|abort)(?: work| transaction)?$/i
const WITH_MODES = /^(?:begin(?: work| transaction)?|start transaction|(set) transaction)\b(.*)/i
const LEVEL = /isolation level (read uncommitted|read committed|repeatable read|serializable)\b/g
const ACCESS = /\bread (?:only|write)\b/g

function controlOf({ code }: SqlStatement): Control | undefined {
  const end = PLAIN_END.exec(code)
  if (end !== null) return { kind: end[1] === undefined ? 'rollback' : 'commit', hasOtherOptions: false }
  const [, set, written] = WITH_MODES.exec(code) ?? []
  if (written === undefined) return undefined
  const modes = written.toLowerCase()
  const level = [...modes.matchAll(LEVEL)].at(-1)?.[1]
  const access = modes.match(ACCESS)?.at(-1) as Control['access']
  const others = modes.replace(LEVEL, '').replace(ACCESS, '').replaceAll('not deferrable', '')
  return {
    kind: set === undefined ? 'begin' : 'setTransaction',
    ...(level && { level }),
    ...(access && { access }),
    hasOtherOptions: /[^ ,]/.test(others),
  }
}

const SAVEPOINT = new RegExp(
  String.raw`^(?:savepoint|(?:release|rollback(?: work| transaction)? to)(?: savepoint(?= ))?)\b ?(${NAME})?`,
  'i',
)

function savepointOf(statement: SqlStatement): SavepointEvent | undefined {
  const found = SAVEPOINT.exec(statement.code)
  if (found === null) return undefined
  const kind = statement.verb === 'rollback' ? 'rollbackTo' : (statement.verb as 'savepoint' | 'release')
  return { kind, name: statement.nameOf(found[1] ?? '') }
}

/** The lock of GET_LOCK() ends with the branch too, because its session is reset. */
const LOCKS_OR_NOTIFIES = { postgres: /advisory|notify/, mysql: /^get_lock$/ }

function affectsOthers({ verb, code, calls, syntax }: SqlStatement): boolean {
  if (verb === 'lock' || verb === 'notify') return true
  return ROW_LOCK.test(code) || calls.some((name) => LOCKS_OR_NOTIFIES[syntax.kind].test(name))
}

export const CREATES_TEMPORARY = /\b(?:create(?: or replace)?|into) (?:local |global )?temp(?:orary)? /i
const LEAVES_STATE = /^(?:listen|prepare|load|reset|handler|execute immediate|declare\b.*\bwith hold)\b/i

/**
 * Whether its effect outlives the transaction. In PostgreSQL the settings of a prepared transaction persist even if it is rolled back; in
 * MySQL, those of every transaction do.
 */
function changesSession({ code, calls }: SqlStatement, { settings, lock }: SessionUse): boolean {
  if (lock === 'takes' || settings.some(({ scope }) => scope !== 'transaction')) return true
  if (CREATES_TEMPORARY.test(code) && !/\bon commit drop\b/i.test(code)) return true
  return LEAVES_STATE.test(code) || calls.some((name) => name.endsWith('advisory_lock_shared'))
}

/** The functions that run SQL. */
const DBLINK = /(?:^|\.)(dblink(?:_exec|_open|_send_query)?)$/
/** A call whose query is one literal. */
const DBLINK_QUERY = /(?<=[ .(,])dblink ?\((?:[^(),]*,)? ?('\d+') ?(?:, ?(?:true|false) ?)?\)/gi

/** A query may write, and it is often built at run time. So only a literal plain read is let through, and not in a block. */
function dblinkCallIn(executed: readonly SqlStatement[], outermost: readonly SqlStatement[]): string | undefined {
  const callIn = ({ calls }: SqlStatement): string | undefined =>
    calls.map((name) => DBLINK.exec(name)?.[1]).find(Boolean)
  for (const statement of executed.filter(callIn)) {
    const isRead = (query: string): boolean =>
      !statement.written(query).includes('\\') && classify(statement.unquote(query), statement.syntax).isPlainRead
    const rest = statement.code.replace(DBLINK_QUERY, (call, query) => (isRead(query) ? 'read()' : call))
    const name = callIn(outermost.includes(statement) ? statement.with(rest) : statement)
    if (name !== undefined) return `calls ${name}()`
  }
  return undefined
}
