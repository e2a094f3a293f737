import { type Syntax, splitWithoutLiterals } from './split-statements.ts'

/** What a statement does with the state of its session, as far as its SQL shows. */
export interface StateUse {
  /** `lastval()` and `LAST_INSERT_ID()` read the `last` id, and `currval()` that of one `sequence`. */
  readonly readsId: 'last' | 'sequence' | undefined
  /** Whether it asks for the row count of the statement before it. */
  readonly readsResult: boolean
  readonly readVariables: readonly string[]
  /** The bare name of the table for which it may generate an id, or empty if it names none. */
  readonly generatesId: string | undefined
  /** The settings and variables that it sets to a constant. `RESET ALL` sets `all`. */
  readonly settings: readonly string[]
  /** The variables to which it may assign a computed value. */
  readonly assignedVariables: readonly string[]
  readonly lock: 'takes' | 'releases' | undefined
}

const INSERT = String.raw`(?:insert|replace|merge)\s+(?:(?:low_priority|high_priority|delayed|ignore|into)\s+)*([^\s(]+)`
const PLAIN_INSERT = new RegExp(String.raw`^\s*${INSERT}`, 'i')
const GENERATES_ID = new RegExp(
  String.raw`\b${INSERT}|^(?:call|execute|load|copy)\b|\bnextval\s*\(|\blast_insert_id\s*\(\s*[^\s)]`,
  'i',
)
const MAY_USE_STATE = /(?:last_insert_id|lastval|currval|nextval|row_count|found_rows|lock|lock_all|locks)\s*\(|@/i
const MAY_GENERATE_ID = /\b(?:insert|replace|merge|call|execute|load|copy)\s/i
const READS_LAST_ID = /\b(?:last_insert_id|lastval)\s*\(\s*\)|@@(?:session\.)?(?:last_insert_id|identity)\b/i
const READS_SEQUENCE = /\bcurrval\s*\(/i
const READS_RESULT = /\b(?:row_count|found_rows)\s*\(/i
const TAKES_LOCK = /\b(?:pg_(?:try_)?advisory_lock|get_lock)\s*\(/i
const RELEASES_LOCK = /\b(?:pg_advisory_unlock(?:_all)?|release_lock|release_all_locks)\s*\(/i
const VARIABLE = /(?<![\w@])@[\w.$]+/g
const ASSIGNMENT = /(?:^set|,)\s*@[\w.$]+\s*=|@[\w.$]+\s*:=|\binto\s*@[\w.$@,\s]*/gi
const NAME = String.raw`(?:(?:session|local)\s+|@@(?:session\.|local\.)?)?(@?[\w.$]+)`
const FIRST_SETTING = new RegExp(
  String.raw`^(?:re)?set\s+(?!(?:transaction|constraints|global|persist|statement)\b)${NAME}`,
)
const NEXT_SETTING = new RegExp(String.raw`,\s*${NAME}\s*:?=`, 'g')
const SET_CONFIG = /\bset_config\s*\(\s*'([^']+)'(?![^()]*,\s*true\s*\))/gi

const NO_USE: StateUse = {
  readsId: undefined,
  readsResult: false,
  readVariables: [],
  generatesId: undefined,
  settings: [],
  assignedVariables: [],
  lock: undefined,
}

/**
 * One entry for each statement of a string. Most strings need no scan, and get at most one entry.
 *
 * @param changesSession see `StatementEffects`
 */
export function stateUsesIn(text: string, syntax: Syntax, changesSession: boolean): readonly StateUse[] {
  if (!changesSession && !MAY_USE_STATE.test(text)) {
    if (!MAY_GENERATE_ID.test(text)) return []
    const table = text.includes(';') ? undefined : PLAIN_INSERT.exec(text)?.[1]
    if (table !== undefined) return [{ ...NO_USE, generatesId: bare(table) }]
  }
  return splitWithoutLiterals(text, syntax).map((statement) => useOf(statement, syntax))
}

/** The settings that calls of `set_config` change for the session. Their names are string literals. */
export function configuredIn(text: string): readonly string[] {
  return Array.from(text.matchAll(SET_CONFIG), (match) => match[1]!.toLowerCase())
}

function useOf(statement: string, syntax: Syntax): StateUse {
  const generates = GENERATES_ID.exec(statement)
  const settings = settingsIn(statement, syntax)
  // Any argument of a CALL may be an OUT parameter.
  const assigned = /^call\b/i.test(statement) ? statement : (statement.match(ASSIGNMENT)?.join(' ') ?? '')
  return {
    readsId: READS_LAST_ID.test(statement) ? 'last' : READS_SEQUENCE.test(statement) ? 'sequence' : undefined,
    readsResult: READS_RESULT.test(statement),
    readVariables: variablesIn(statement.replace(ASSIGNMENT, ' ')),
    generatesId: generates === null ? undefined : bare(generates[1] ?? ''),
    settings,
    assignedVariables: variablesIn(assigned).filter((name) => !settings.includes(name)),
    lock: TAKES_LOCK.test(statement) ? 'takes' : RELEASES_LOCK.test(statement) ? 'releases' : undefined,
  }
}

function settingsIn(statement: string, { kind }: Syntax): readonly string[] {
  if (/^use\b/i.test(statement)) return ['database']
  if (!/^(?:re)?set\b/i.test(statement) || (kind === 'postgres' && /^set\s+local\b/i.test(statement))) return []
  const plain = statement.toLowerCase().replace(/["`]/g, '')
  const first = FIRST_SETTING.exec(plain)?.[1]
  const names = first === undefined ? [] : [first, ...Array.from(plain.matchAll(NEXT_SETTING), (match) => match[1]!)]
  return plain.includes('(') ? names.filter((name) => !name.startsWith('@')) : names
}

function variablesIn(sql: string): readonly string[] {
  return sql.toLowerCase().match(VARIABLE) ?? []
}

function bare(table: string): string {
  return table
    .slice(table.lastIndexOf('.') + 1)
    .replace(/["`]/g, '')
    .toLowerCase()
}
