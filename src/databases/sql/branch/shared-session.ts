import { classify, type SqlFacts } from '../text/classify.ts'
import type { SessionUse } from '../text/session-use.ts'

/** A statement of the application, as far as `SharedSession` needs more than its SQL. */
export interface SessionUser {
  /** See `Call`. */
  readonly withValues?: (() => string) | undefined
  /** Whether its connection is new to its borrower, so that it may come from a hook such as Kysely's `onCreateConnection`. */
  readonly maySetUp?: boolean | undefined
  /** Whether it runs in a nested transaction, whose local settings end with it. */
  readonly isNested?: boolean | undefined
}

/** Begins an insert of Concordat's own, whichever connection sends it. No code of the application wants the id that it generates. */
export const OWN_INSERT = 'INSERT /* concordat */'

const ID = 'id '
const LOCAL = 'local '
const SETTING = 'setting '
const CONCORDAT = {}

const SHARING = 'All connections of a transaction share one session'
const SET_UP_ADVICE =
  "Set up connections in the pool's event (connect in pg, connection in mysql2), and use SET LOCAL in transactions."

/**
 * Each connection of a pool has its own settings, variables, locks and last generated id. In a transaction they are all one session, so a
 * row could silently refer to the wrong parent, or go to the wrong tenant. The rule: each of these belongs to one connection at a time.
 *
 * 1. A connection is refused once another has replaced its setting or variable. Repeating the same SET replaces nothing.
 * 2. It cannot read an id or a row count that another has replaced, nor take a lock that another holds.
 */
export class SharedSession {
  /** Each state that a statement has set. The value is its SQL for a constant, and otherwise its sender. */
  #values: Map<string, unknown> | undefined
  /** The values that each sender has set last. It has every sender that another has followed. */
  #expected: WeakMap<object, Map<string, unknown>> | undefined
  /** The holders of session locks, by the SQL that took each. */
  #locks: Map<string, object> | undefined
  #lastSender: object | undefined

  /** Call it before a statement is sent, with `facts` unless its SQL is unknown. @returns why it must be refused */
  admit(user: SessionUser, sender: object, facts: SqlFacts | undefined): string | undefined {
    const isInterrupted = this.#lastSender !== undefined && this.#lastSender !== sender
    if (isInterrupted) this.#expectedBy(this.#lastSender!)
    this.#lastSender = sender
    let uses = facts?.sessionUses ?? []
    if (isInterrupted && uses[0]?.reads.includes('result') && this.#expected!.has(sender))
      return replaced('the result of its last statement')
    const needsValues = uses.some(({ settings, lock }) => settings.length > 0 || lock !== undefined)
    const sql = (needsValues ? user.withValues?.() : undefined) ?? facts?.text ?? ''
    if (needsValues) uses = classify(sql, facts!.syntax).sessionUses
    for (const use of uses) {
      const refusal =
        this.#useId(use, sender, sql) ?? this.#useLock(use, sender, sql) ?? this.#change(use, user, sender, sql)
      if (refusal !== undefined) return refusal
    }
    // Any statement may depend on a setting, and through a trigger on a variable.
    const lost = this.#lostBy(sender).find((state) => state.startsWith(SETTING))
    return lost && replaced(`the ${lost}`)
  }

  #useId({ reads, generatesId }: SessionUse, sender: object, sql: string): string | undefined {
    if (reads.includes('id') && (this.#values?.get(ID) === CONCORDAT || this.#lostBy(sender).includes(ID)))
      return replaced('the last generated id')
    if (reads.includes('sequence')) {
      // A sequence is usually named after its table.
      const own = [...this.#expectedBy(sender).keys()].filter((state) => state.startsWith(`${ID}of `))
      const named = own.filter((state) => sql.toLowerCase().includes(state.slice(`${ID}of `.length)))
      if (this.#lostBy(sender).some((state) => (named.length > 0 ? named : own).includes(state)))
        return replaced('the last generated id')
    }
    if (generatesId === undefined) return undefined
    const owner = sql.startsWith(OWN_INSERT) ? CONCORDAT : sender
    for (const state of [ID, `${ID}of ${generatesId}`]) this.#set(state, owner, owner)
    return undefined
  }

  /** A session gets a lock that it holds already at once. */
  #useLock({ lock }: SessionUse, sender: object, sql: string): string | undefined {
    if (lock === undefined) return undefined
    this.#locks ??= new Map()
    if (lock === 'takes') return this.#locks.getOrInsert(sql, sender) === sender ? undefined : replaced('a lock')
    // An ORM may release a lock on another connection than the one that took it.
    const own = [...this.#locks].filter(([, holder]) => holder === sender)
    for (const [taken] of own.length > 0 ? own : this.#locks) this.#locks.delete(taken)
    return undefined
  }

  #change({ settings }: SessionUse, user: SessionUser, sender: object, sql: string): string | undefined {
    for (const { name, scope, isComputed } of settings) {
      if (name === undefined || (scope === 'transaction' && user.isNested)) continue
      // The new value may depend on the old one.
      if (isComputed && this.#lostBy(sender).includes(SETTING + name)) continue
      if (scope === 'transaction') this.#set(LOCAL + name, sender, sql)
      // A hook runs amid the transaction, and the connection whose role or tenant it replaces may never send again.
      else if (user.maySetUp && !user.isNested && !isComputed && this.#overrides(name, sender, sql))
        return `a newly taken connection changes ${name}, which the transaction has set already. ${SET_UP_ADVICE}`
      else for (const state of this.#statesNamed(name)) this.#set(state, sender, isComputed ? sender : sql)
    }
    return undefined
  }

  #overrides(name: string, sender: object, sql: string): boolean {
    return [SETTING + name, LOCAL + name].some(
      (state) => ![undefined, sql, this.#expectedBy(sender).get(state)].includes(this.#values?.get(state)),
    )
  }

  #statesNamed(name: string): readonly string[] {
    if (name !== 'all') return [SETTING + name]
    return [...(this.#values?.keys() ?? [])].filter((state) => state.startsWith(SETTING))
  }

  /** The states that a sender has set, and another has replaced. */
  #lostBy(sender: object): readonly string[] {
    const expected = this.#expected?.get(sender)
    return expected === undefined
      ? []
      : [...expected.keys()].filter((state) => this.#values!.get(state) !== expected.get(state))
  }

  #expectedBy(sender: object): Map<string, unknown> {
    this.#expected ??= new WeakMap()
    return this.#expected.getOrInsertComputed(sender, () => new Map())
  }

  #set(state: string, sender: object, value: unknown): void {
    this.#values ??= new Map()
    this.#values.set(state, value)
    this.#expectedBy(sender).set(state, value)
  }
}

function replaced(state: string): string {
  return (
    `a statement relies on ${state}, which another connection or an outbox has taken over. ${SHARING}, ` +
    "so run such work one after the other, and take generated ids from the insert's result."
  )
}
