import type { OrmHooks, Savepoint } from '../databases/sql/index.ts'
import type { Hooks } from './hooks.ts'

/** A transaction, or a scope in it. */
export interface Level {
  /** Settles when the last scope that was started directly in it has ended. */
  turn: Promise<unknown>
  /** Why it must not commit. */
  objection: Error | undefined
}

/** One nested transaction. To hooks it is one savepoint, however many databases it uses. */
export class Scope implements Level, Savepoint {
  readonly isUnclear = false
  readonly hasContext = true
  readonly isCallerInside = true
  readonly #restores: (() => void)[] = []
  readonly owner: object
  readonly outer: Scope | undefined
  readonly name: string
  state: 'open' | 'released' | 'rolledBack' = 'open'
  turn: Promise<unknown> = Promise.resolve()
  objection: Error | undefined
  /** A database in which other code sent a statement after its savepoint. */
  sharedDatabase: string | undefined
  #ormHooks: OrmHooks | undefined

  constructor(owner: object, outer: Scope | undefined, name: string) {
    this.owner = owner
    this.outer = outer
    this.name = name
  }

  get isRolledBack(): boolean {
    return this.state === 'rolledBack'
  }

  /** The attempt's `hooks`, bound to this scope. */
  bind(hooks: Hooks): OrmHooks {
    this.#ormHooks ??= {
      afterCommit: (hook) => hooks.afterCommit(hook, [this]),
      afterRollback: (hook) => hooks.afterRollback(hook, [this]),
      restoreOnFailure: (restore) => {
        hooks.restoreOnFailure(restore)
        for (let each: Scope | undefined = this; each !== undefined; each = each.outer) each.#restores.push(restore)
      },
    }
    return this.#ormHooks
  }

  /** After the rollback: the caller may save the same objects again. */
  async restoreObjects(): Promise<void> {
    for (const restore of this.#restores.toReversed()) await restore()
  }
}
