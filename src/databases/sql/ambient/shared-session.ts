import { type Syntax, splitStatements } from '../text/split-statements.ts'

/** A statement of the application, as far as `SharedSession` reads it. */
export interface SessionUser {
  /** Its SQL, where that is known. */
  readonly text: string | undefined
  /** See `Call`. */
  readonly withValues?: (() => string) | undefined
  /** Whether its sender is a borrowed connection that has sent an earlier statement. */
  readonly isFollowUp?: boolean | undefined
}

const ID = 'the last generated id'
/** The value of `ID` after an outbox has stored a message. No sender expects that. */
const OF_MESSAGE = Symbol('message')
const MESSAGE_COLUMNS = ' (id, topic, message_key, '

const READS_ID = /\b(?:last_insert_id|lastval)\s*\(\s*\)|@@(?:session\.)?(?:last_insert_id|identity)\b/i
const READS_SEQUENCE = /\bcurrval\s*\(/i
const READS_RESULT = /\b(?:row_count|found_rows)\s*\(/i
/** Only such SQL needs a scan, which keeps its string literals from looking like code. */
const MAY_USE_STATE = /\b(?:last_insert_id|lastval|currval|row_count|found_rows)\s*\(|@/i
/** Its group is the table, where the statement names one. */
const GENERATES_ID =
  /\b(?:insert|replace|merge)\s+(?:(?:low_priority|high_priority|delayed|ignore|into)\s+)*([^\s(]+)|^\s*(?:call|execute|load|copy)\b|\bnextval\s*\(|\blast_insert_id\s*\(\s*[^\s)]/i
const SETTING =
  /^(?:(use)\b|(?:re)?set\s+(?!(?:local|transaction|constraints|global|persist|statement)\b)(?:session\s+|@@(?:session\.)?)?([\w.$]+))/i
const SET_CONFIG = /\bset_config\s*\(\s*'([^']+)'(?![^()]*,\s*true\s*\))/gi
const VARIABLE = /(?<![\w@])@[\w.$]+/g
/** The parts of a statement that assign variables. */
const ASSIGNMENT = /(?:^set|,)\s*@[\w.$]+\s*=|@[\w.$]+\s*:=|\binto\s*@[\w.$@,\s]*/gi

/**
 * Each connection of a pool has its own settings, variables and last generated id. In a transaction they are all one session, so a sender
 * could silently use what another has set: a row would refer to the wrong parent, or go to the wrong tenant.
 */
export class SharedSession {
  readonly #syntax: Syntax | undefined
  /** Each state that a statement has set. The value is its SQL for a setting, and otherwise its sender. */
  #values: Map<string, unknown> | undefined
  /** The values that each sender has set last. */
  #expected: WeakMap<object, Map<string, unknown>> | undefined
  #lastSender: unknown

  constructor(syntax: Syntax | undefined) {
    this.#syntax = syntax
  }

  /**
   * Call it before a statement is sent.
   *
   * @param changesSession see `StatementEffects`
   * @returns the state on which it relies, if another sender has replaced that
   */
  note(user: SessionUser, sender: object | 'guest', changesSession: boolean): string | undefined {
    const { text = '' } = user
    const isInterrupted = user.isFollowUp === true && this.#lastSender !== sender
    this.#lastSender = sender
    if (changesSession) this.#noteSettings(user.withValues?.() ?? text, sender)
    const statements = MAY_USE_STATE.test(text) ? this.#split(text) : undefined
    if (isInterrupted && READS_RESULT.test(statements?.[0] ?? '')) return 'the result of its last statement'
    for (const statement of statements ?? [text]) {
      const replaced = this.#replaced(sender, statements === undefined ? '' : statement)
      if (replaced !== undefined) return replaced
      this.#noteId(statement, sender)
      if (statements !== undefined) for (const name of assignedIn(statement)) this.#set(name, sender, sender)
    }
    return undefined
  }

  /** The semicolon makes the scanner empty the literals of a single statement too. */
  #split(text: string): readonly string[] {
    return this.#syntax === undefined ? [text] : splitStatements(`${text}\n;`, this.#syntax)
  }

  #noteSettings(sql: string, sender: object | 'guest'): void {
    const named = this.#split(sql).map((statement) => SETTING.exec(statement)?.slice(1).join(''))
    const configured = Array.from(sql.matchAll(SET_CONFIG), (match) => match[1])
    for (const name of [...named, ...configured])
      if (name !== undefined) this.#set(`the setting ${name.toLowerCase()}`, sender, sql)
  }

  #noteId(statement: string, sender: object | 'guest'): void {
    const match = GENERATES_ID.exec(statement)
    if (match === null) return
    if (statement.includes(MESSAGE_COLUMNS)) return this.#set(ID, 'guest', OF_MESSAGE)
    this.#set(ID, sender, sender)
    if (this.#syntax?.kind === 'postgres')
      this.#set(`${ID} of ${match[1]?.toLowerCase() ?? 'a sequence'}`, sender, sender)
  }

  #replaced(sender: object | 'guest', statement: string): string | undefined {
    if (this.#values?.get(ID) === OF_MESSAGE && READS_ID.test(statement)) return ID
    for (const [state, value] of (sender !== 'guest' && this.#expected?.get(sender)) || []) {
      if (this.#values!.get(state) !== value && reads(statement, state)) return state
    }
    return undefined
  }

  #set(state: string, sender: object | 'guest', value: unknown): void {
    this.#values ??= new Map()
    this.#values.set(state, value)
    if (sender === 'guest') return
    this.#expected ??= new WeakMap()
    this.#expected.set(sender, (this.#expected.get(sender) ?? new Map()).set(state, value))
  }
}

/** Any statement may depend on a setting. */
function reads(statement: string, state: string): boolean {
  if (state === ID) return READS_ID.test(statement)
  if (state.startsWith(ID)) return READS_SEQUENCE.test(statement)
  if (!state.startsWith('@')) return true
  return variablesIn(statement.replace(ASSIGNMENT, ' ')).includes(state)
}

/** Any argument of a CALL may be an OUT parameter. */
function assignedIn(statement: string): readonly string[] {
  return variablesIn(/^call\b/i.test(statement) ? statement : (statement.match(ASSIGNMENT)?.join(' ') ?? ''))
}

function variablesIn(sql: string): readonly string[] {
  return sql.toLowerCase().match(VARIABLE) ?? []
}
