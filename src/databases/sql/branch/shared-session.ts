import { POSTGRES_SYNTAX, type Syntax } from '../text/split-statements.ts'
import { configuredIn, type StateUse, stateUsesIn } from '../text/state-uses.ts'

/** A statement of the application, as far as `SharedSession` reads it. */
export interface SessionUser {
  /** Its SQL, where that is known. */
  readonly text: string | undefined
  /** See `Call`. */
  readonly withValues?: (() => string) | undefined
  /** Whether its sender is a borrowed connection that has sent an earlier statement. */
  readonly isFollowUp?: boolean | undefined
}

type Sender = object | 'guest'

const ID = 'the last generated id'
const ID_OF = `${ID} of `
const SETTING = 'the setting '
/** The sender of an outbox's insert, whichever connection it uses. No code of the application wants that id. */
const OUTBOX = {}
const MESSAGE_COLUMNS = ' (id, topic, message_key, '

/**
 * Each connection of a pool has its own settings, variables, locks and last generated id. In a transaction they are all one session, so a
 * sender could silently use what another has set: a row would refer to the wrong parent, or go to the wrong tenant.
 */
export class SharedSession {
  readonly #syntax: Syntax
  /** Each state that a statement has set. The value is its SQL for a constant, and otherwise its sender. */
  #values: Map<string, unknown> | undefined
  /** The values that each sender has set last. */
  #expected: WeakMap<object, Map<string, unknown>> | undefined
  /** The holders of session locks, by the SQL that took each. */
  #locks: Map<string, Sender> | undefined
  #lastSender: Sender | undefined
  /** The ids that the running statement may generate. */
  #generating: { readonly sender: Sender; readonly tables: readonly string[] } | undefined

  constructor(syntax = POSTGRES_SYNTAX) {
    this.#syntax = syntax
  }

  /**
   * Call it before a statement is sent.
   *
   * @param changesSession see `StatementEffects`
   * @returns the state on which it relies, if another sender has taken that over
   */
  admit(user: SessionUser, sender: Sender, changesSession: boolean): string | undefined {
    const { text = '' } = user
    const isInterrupted = user.isFollowUp === true && this.#lastSender !== sender
    this.#lastSender = sender
    this.#generating = undefined
    const uses = stateUsesIn(text, this.#syntax, changesSession)
    if (uses.length === 0) return this.#replacedSetting(sender)
    if (isInterrupted && uses[0]!.readsResult) return 'the result of its last statement'
    const sql = changesSession ? (user.withValues?.() ?? text) : text
    if (changesSession) this.#noteSettings([...uses.flatMap((use) => use.settings), ...configuredIn(sql)], sender, sql)
    const tables: string[] = []
    for (const use of uses) {
      // After an insert in the same string, the id is its own.
      const replaced = (tables.length === 0 && this.#replacedId(use, sender, sql)) || this.#noteOthers(use, sender, sql)
      if (replaced !== undefined) return replaced
      if (use.generatesId !== undefined) tables.push(use.generatesId)
    }
    if (tables.length > 0) this.#generating = { sender: text.includes(MESSAGE_COLUMNS) ? OUTBOX : sender, tables }
    return this.#replacedSetting(sender)
  }

  /** Call it when that statement has succeeded. @param isWithoutId whether its result proves that an insert generated no id */
  succeeded(result: unknown, isWithoutId: ((result: unknown) => boolean) | undefined): void {
    if (this.#generating === undefined) return
    const { sender, tables } = this.#generating
    this.#generating = undefined
    if (!tables.includes('') && isWithoutId?.(result) === true) return
    this.#set(ID, sender, sender)
    if (this.#syntax.kind === 'postgres') for (const table of tables) this.#set(ID_OF + table, sender, sender)
  }

  #noteSettings(names: readonly string[], sender: Sender, sql: string): void {
    const all = names.includes('all')
      ? [...(this.#values?.keys() ?? [])].filter((state) => state.startsWith(SETTING))
      : []
    for (const state of [...all, ...names.map((name) => (name.startsWith('@') ? name : SETTING + name))])
      this.#set(state, sender, sql)
  }

  #noteOthers({ readVariables, assignedVariables, lock }: StateUse, sender: Sender, sql: string): string | undefined {
    const replaced = readVariables.find((name) => this.#isReplaced(name, sender))
    for (const name of assignedVariables) this.#set(name, sender, sender)
    if (lock === 'releases') this.#unlock(sender)
    if (lock !== 'takes') return replaced
    // A session gets a lock that it holds already at once.
    this.#locks ??= new Map()
    const holder = this.#locks.get(sql) ?? sender
    this.#locks.set(sql, sender)
    return holder === sender ? replaced : 'a lock'
  }

  /** An ORM may release a lock on another connection than the one that took it. */
  #unlock(sender: Sender): void {
    const own = [...(this.#locks ?? [])].filter(([, holder]) => holder === sender)
    if (own.length === 0) this.#locks = undefined
    for (const [sql] of own) this.#locks!.delete(sql)
  }

  #replacedId({ readsId }: StateUse, sender: Sender, sql: string): string | undefined {
    if (readsId === undefined) return undefined
    if (readsId === 'last') return this.#values?.get(ID) === OUTBOX || this.#isReplaced(ID, sender) ? ID : undefined
    // A sequence is usually named after its table.
    const own = this.#statesOf(sender).filter((state) => state.startsWith(ID_OF))
    const named = own.filter((state) => sql.toLowerCase().includes(state.slice(ID_OF.length)))
    return (named.length > 0 ? named : own).some((state) => this.#isReplaced(state, sender)) ? ID : undefined
  }

  /** Any statement may depend on a setting, and through a trigger on a variable that is used as one. */
  #replacedSetting(sender: Sender): string | undefined {
    if (this.#expected === undefined) return undefined
    const isConstant = (state: string): boolean => typeof this.#expectedBy(sender)?.get(state) === 'string'
    return this.#statesOf(sender).find((state) => isConstant(state) && this.#isReplaced(state, sender))
  }

  #statesOf(sender: Sender): readonly string[] {
    return [...(this.#expectedBy(sender)?.keys() ?? [])]
  }

  #isReplaced(state: string, sender: Sender): boolean {
    const expected = this.#expectedBy(sender)?.get(state)
    return expected !== undefined && expected !== this.#values!.get(state)
  }

  #expectedBy(sender: Sender): Map<string, unknown> | undefined {
    return sender === 'guest' ? undefined : this.#expected?.get(sender)
  }

  #set(state: string, sender: Sender, value: unknown): void {
    this.#values ??= new Map()
    this.#values.set(state, value)
    if (sender === 'guest') return
    this.#expected ??= new WeakMap()
    this.#expected.getOrInsertComputed(sender, () => new Map()).set(state, value)
  }
}
