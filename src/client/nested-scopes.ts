import { assert, toError } from '../base/index.ts'
import {
  detached,
  framesOf,
  inFrame,
  type Lendable,
  type OrmHooks,
  refuse,
  type Savepoint,
  type StatementQueue,
  savepointStatements,
} from '../databases/sql/index.ts'
import type { ActiveTransaction, Scopes } from './active-transaction.ts'
import { type Branch, databasesIn } from './branches/branch.ts'
import { DatabaseBranch } from './branches/database-branch.ts'
import { TransactionAbortedError } from './errors.ts'
import type { Hooks } from './hooks.ts'
import { mayRunAgain } from './retryable.ts'

/** A transaction, or a scope in it. */
interface Level {
  /** Settles when the last scope that was started directly in it has ended. */
  turn: Promise<unknown>
  /** Why it must not commit. */
  objection: Error | undefined
}

/** One nested transaction. To hooks it is one savepoint, however many databases it uses. */
class Scope implements Level, Savepoint {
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

/** A branch that has savepoints. */
interface Database {
  readonly queue: StatementQueue
  readonly send: (sql: string) => Promise<unknown>
  /** The scopes whose savepoints exist for the next statement. */
  readonly scopes: Map<Scope, Start>
}

/** A branch at the start of a scope. */
interface Start {
  /** Whether an ORM's own transaction was open. */
  readonly isOwned: boolean
  /** The application's innermost savepoint. The end of the scope removes all later ones. */
  readonly savepoint: Savepoint | undefined
}

/** Statements that set or end a savepoint. */
interface Control {
  readonly statements: readonly string[]
  /** Whether it may be sent inside of an ORM's own transaction. */
  readonly isGuest: boolean
  readonly onSent: () => unknown
}

const AWAIT_IT = 'Await a nested transaction before you start other work, and await all work inside it'

/**
 * The nested transactions of one transaction, each with a savepoint in every SQL database.
 *
 * 1. The open scopes form a stack: parallel ones take turns, and a scope ends after those inside it.
 * 2. P10: the rollback of a scope undoes all of its work and no other. Where it can't, the whole transaction aborts.
 */
export class NestedScopes implements Scopes {
  readonly #tx: ActiveTransaction
  readonly #root: Level = { turn: Promise.resolve(), objection: undefined }
  /** Outermost first. */
  readonly #open: Scope[] = []
  /** Undefined for a branch that is still opening, or has no savepoints. */
  readonly #databases = new Map<Branch, Database | undefined>()
  #count = 0
  refusal: Error | undefined

  static of(tx: ActiveTransaction): NestedScopes {
    tx.scopes ??= new NestedScopes(tx)
    return tx.scopes as NestedScopes
  }

  private constructor(tx: ActiveTransaction) {
    this.#tx = tx
  }

  get objection(): Error | undefined {
    return this.#root.objection
  }

  get current(): Savepoint | undefined {
    return this.#callers()[0]
  }

  get ormHooks(): OrmHooks | undefined {
    return this.#callers()[0]?.bind(this.#tx.hooks)
  }

  get isCallerRolledBack(): boolean {
    return this.#callers().some(({ isRolledBack }) => isRolledBack)
  }

  checkCaller(): void {
    if (this.isCallerRolledBack) this.#refuseLateWork()
  }

  /** Keeps the caller's innermost scope, or else the transaction, from committing. */
  object(objection: Error): void {
    const level = this.#callers().find(({ state }) => state !== 'released') ?? this.#root
    level.objection ??= objection
    // The part of a service in its caller's transaction ends without asking for objections.
    if (level === this.#root && this.#tx.isJoined) this.abortWith(objection)
  }

  /** Runs `work` in a new scope, and undoes it if it fails. */
  run<T>(work: () => T | PromiseLike<T>): Promise<T> {
    const outer = this.#callers().find(({ state }) => state !== 'released')
    if (outer?.isRolledBack) return Promise.reject(this.#refuseLateWork())
    const level = outer ?? this.#root
    const scope = new Scope(this, outer, `concordat_scope_${++this.#count}`)
    const result = level.turn.then(() => inFrame(scope, () => this.#run(scope, work)))
    level.turn = result.catch(() => {})
    return result
  }

  async #run<T>(scope: Scope, work: () => T | PromiseLike<T>): Promise<T> {
    this.#assertSound()
    for (const branch of this.#tx.branches) this.follow(branch)
    this.#open.push(scope)
    let value: T
    try {
      await this.#inAll((database) => this.#set(database, scope))
      this.#assertSound()
      try {
        value = await work()
      } finally {
        for (let turn: unknown; turn !== scope.turn; await turn) turn = scope.turn
      }
      if (scope.objection !== undefined) throw scope.objection
      this.#assertSound()
    } catch (error) {
      await this.#rollBack(scope, error)
      throw error
    }
    await this.#end(scope, 'released', [`RELEASE SAVEPOINT ${scope.name}`])
    if (this.#tx.abortCause !== undefined) throw this.#tx.abortCause
    return value
  }

  async #rollBack(scope: Scope, cause: unknown): Promise<void> {
    await this.#end(scope, 'rolledBack', [`ROLLBACK TO SAVEPOINT ${scope.name}`, `RELEASE SAVEPOINT ${scope.name}`])
    await Promise.allSettled(databasesIn(this.#tx.branches).map(({ opened }) => opened))
    // Its session may have been taken before the scope began, so there is no telling whether the scope used it.
    const other = this.#tx.branches.find((branch) => this.#databases.get(branch) === undefined)
    if (other !== undefined || this.#tx.calls !== undefined) {
      const name = other === undefined ? 'a called service' : `"${other.record.participant}"`
      this.#abort(`a nested transaction failed, and ${name} has no savepoints`, cause)
    } else if (scope.sharedDatabase !== undefined) {
      const what = `the rollback of a nested transaction also undid a parallel statement in "${scope.sharedDatabase}"`
      refuse(`${what}. ${AWAIT_IT}`, this)
    }
    const failed = (error: unknown): void => this.#abort("an ORM's object could not be restored", error)
    await detached(() => scope.restoreObjects()).catch(failed)
  }

  #end(scope: Scope, state: Scope['state'], statements: readonly string[]): Promise<unknown> {
    assert(this.#open.pop() === scope, 'the innermost scope ends first')
    scope.state = state
    return this.#inAll((database) => {
      // It waits for an ORM's transaction that began later, because it would remove that one's savepoint too.
      const isGuest = database.scopes.get(scope)?.isOwned === true
      const onSent = (): void => {
        database.queue.work.savepoint = database.scopes.get(scope)?.savepoint
        database.scopes.delete(scope)
      }
      return this.#send(database, scope, { statements, isGuest, onSent })
    })
  }

  /** As a guest, because the caller may be inside of an ORM's own transaction. */
  #set(database: Database, scope: Scope): Promise<void> {
    const { queue, scopes } = database
    const onSent = (): unknown => scopes.set(scope, { isOwned: queue.isOwned, savepoint: queue.work.savepoint })
    return this.#send(database, scope, { statements: [`SAVEPOINT ${scope.name}`], isGuest: true, onSent })
  }

  /** Never rejects: without its savepoint a scope is not atomic, so a failure aborts the transaction. */
  async #send({ queue, send }: Database, scope: Scope, { statements, isGuest, onSent }: Control): Promise<void> {
    const sendAll = async (): Promise<void> => {
      onSent()
      for (const text of statements) await send(text)
    }
    try {
      await queue.run({ ...savepointStatements(statements, sendAll), isInternal: true, isGuest }, scope)
    } catch (error) {
      const what = `a nested transaction lost its savepoint in "${queue.resource}"`
      const cause = queue.work.poisonedBy ?? error
      if (scope.sharedDatabase === undefined || mayRunAgain(cause)) this.#abort(what, cause)
      else refuse(`${what}, while other statements ran in parallel. ${AWAIT_IT}`, this)
    }
  }

  follow(branch: Branch): void {
    if (!(branch instanceof DatabaseBranch) || this.#databases.has(branch)) return
    this.#databases.set(branch, undefined)
    // The savepoints precede the statements of the code that waits for the branch.
    branch.whenOpen((lendable) => this.#attach(branch, lendable))
  }

  #attach(branch: DatabaseBranch, lendable: Lendable | undefined): void {
    const { client, queue, send } = lendable ?? {}
    if (queue === undefined || send === undefined) return
    const database: Database = { queue, send: (sql) => send(client, sql), scopes: new Map() }
    this.#databases.set(branch, database)
    queue.observe((_facts, isInternal) => isInternal || this.#check(database))
    for (const scope of this.#open) void this.#set(database, scope)
  }

  /** Runs in the context of a statement's caller, just before the statement is sent. */
  #check({ queue, scopes }: Database): void {
    const callers = this.#callers()
    if (callers.some((scope) => scope.isRolledBack && !scopes.has(scope))) throw this.#refuseLateWork()
    for (const scope of scopes.keys()) if (!callers.includes(scope)) scope.sharedDatabase ??= queue.resource
  }

  /** @throws the reason why the transaction can't commit now, such as a failed statement whose error was caught */
  #assertSound(): void {
    if (this.#tx.abortCause !== undefined) throw this.#tx.abortCause
    for (const { session } of databasesIn(this.#tx.branches)) if (session?.poisonedBy) throw session.poisonedBy
  }

  #inAll(work: (database: Database) => Promise<void>): Promise<unknown> {
    return Promise.all([...this.#databases.values()].map((database) => database && work(database)))
  }

  #callers(): readonly Scope[] {
    return framesOf(Scope).filter(({ owner }) => owner === this)
  }

  #refuseLateWork(): Error {
    return refuse(`the work of a nested transaction continued after its rollback. ${AWAIT_IT}`, this)
  }

  abortWith(error: Error): void {
    if (this.#tx.isOpen) this.refusal = error
    this.#tx.abortWith(error)
  }

  #abort(what: string, cause: unknown): void {
    const details = { txid: this.#tx.txid, reason: 'requested', retryable: mayRunAgain(cause), cause } as const
    this.abortWith(new TransactionAbortedError(`${what} (${toError(cause).message})`, details))
  }
}
