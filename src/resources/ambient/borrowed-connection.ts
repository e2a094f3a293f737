import { BranchStatementRefusedError, ConnectionReleasedError } from '../errors.ts'
import type { Resource } from '../resource.ts'
import { LEADING } from '../statement-head.ts'
import type { StatementQueue } from '../statement-queue.ts'
import { LEVEL_OPTION, levelStatement } from './levels.ts'
import { beginNested, type NestedTransaction } from './nested.ts'
import { type AmbientTransaction, inBranch } from './transaction.ts'

/** A database whose branches' sessions can be borrowed, and how its driver sends. */
export interface Lender<Client> {
  readonly resource: Resource<unknown>
  /** Sends a text in the driver's client. */
  readonly send: (client: Client, sql: string) => Promise<unknown>
  /** The command tags of a result. @param text its SQL, if that is known */
  readonly commandsOf: (result: unknown, text: string | undefined) => readonly string[]
  /** The driver's answer to a statement without rows. */
  readonly nothing: unknown
}

/** What is behind a branch's session. */
export interface Lendable<Client = unknown> {
  /** The driver's own client. */
  readonly client: Client
  readonly queue: StatementQueue
}

/** The key under which a branch's session has its `Lendable`. In a WeakMap each branch would survive the young generation. */
export const LENDABLE = Symbol('lendable')

/** Sends one statement in the driver's own client. */
export type Send<Client> = (client: Client) => unknown

/** An open nested transaction. */
interface Savepoint {
  readonly name: string
  /** Tells the transaction that no work of it is under way. */
  readonly done: () => void
  readonly errorsBefore: number
  readonly nested: NestedTransaction
}

type TransactionStatement = 'begin' | 'commit' | 'rollback'

const WORDS = '(?:\\s+(?:work|transaction))?\\s*;?\\s*$'
const VERBS: readonly (readonly [TransactionStatement, RegExp])[] = [
  ['begin', new RegExp(`${LEADING}(?:begin|start\\s+transaction)${WORDS}`, 'i')],
  ['commit', new RegExp(`${LEADING}(?:commit|end)${WORDS}`, 'i')],
  ['rollback', new RegExp(`${LEADING}(?:rollback|abort)${WORDS}`, 'i')],
]
const BEGIN_WITH_OPTIONS = new RegExp(`${LEADING}(?:begin|start\\s+transaction)\\b`, 'i')
const MAY_SET_LEVEL = /\bisolation\b/i
const MAY_BE_VERB = /\b(?:begin|start|commit|end|rollback|abort)\b/i

/**
 * The branch's session, lent to an ORM that takes a connection from an ambient pool inside a transaction. To the ORM it
 * looks like any connection, so the ORM's own transactions work: BEGIN creates a savepoint, COMMIT releases it,
 * ROLLBACK returns to it.
 *
 * 1. It owns the branch only while it has an open nested transaction.
 * 2. After `release` it sends nothing.
 */
export class BorrowedConnection<Client> {
  /** The client as the application sees it in the branch. */
  readonly session: object
  readonly #tx: AmbientTransaction
  readonly #lender: Lender<Client>
  readonly #client: Client
  readonly #queue: StatementQueue
  #savepoint: Savepoint | undefined
  #released = false

  /** @param session what `tx.enlist` returned for the lender's database */
  constructor(tx: AmbientTransaction, lender: Lender<Client>, session: unknown) {
    const { client, queue } = (session as { readonly [LENDABLE]: Lendable<Client> })[LENDABLE]
    this.session = session as object
    this.#tx = tx
    this.#lender = lender
    this.#client = client
    this.#queue = queue
  }

  /**
   * Runs a statement of the application, or its replacement.
   *
   * @param text the SQL, if it is known
   * @throws TransactionEndedError, ConnectionReleasedError, NestedTransactionOpenError, BranchStatementRefusedError
   */
  async run(text: string | undefined, send: Send<Client>): Promise<unknown> {
    this.#assertHeld()
    const done = this.#tx.started(this.#lender.resource.name)
    try {
      return await this.runCounted(text, send)
    } finally {
      done()
    }
  }

  /** The same for a call that the transaction counts already. */
  runCounted(text: string | undefined, send: Send<Client>): Promise<unknown> {
    const verb = verbOf(text)
    if (verb === 'begin' && this.#savepoint === undefined) return this.begin()
    if (verb === 'commit' && this.#savepoint !== undefined) return this.commit()
    if (verb === 'rollback' && this.#savepoint !== undefined) return this.rollback()
    const asked = text !== undefined && MAY_SET_LEVEL.test(text) ? levelStatement(text) : undefined
    if (asked !== undefined && asked.level === this.#level) {
      return asked.begins ? this.begin() : Promise.resolve(this.#lender.nothing)
    }
    if (verb === undefined && text !== undefined && BEGIN_WITH_OPTIONS.test(text)) {
      throw new BranchStatementRefusedError(`BEGIN with an isolation level or another option (${LEVEL_OPTION})`)
    }
    if (asked !== undefined && this.#savepoint !== undefined) {
      throw new BranchStatementRefusedError(`SET TRANSACTION in a nested transaction (${LEVEL_OPTION})`)
    }
    return this.#send(text, send)
  }

  /** The isolation level that `transaction()` was given. */
  get #level(): string | undefined {
    return this.#tx.isolationOf?.(this.#lender.resource.name)
  }

  /** See `StatementQueue.refuse`. */
  refuse(what: string): Error {
    return this.#queue.refuse(what)
  }

  /** An unused savepoint name in this branch. */
  nextName(): string {
    return this.#queue.nextSavepoint()
  }

  /** @throws unless a statement may be sent now. For streams and cursors, which can't wait. */
  assertFree(): void {
    this.#tx.started(this.#lender.resource.name)()
    this.#assertHeld()
    if (this.#queue.isNestedBeside(this)) {
      throw new BranchStatementRefusedError(
        'a stream or cursor beside the open nested transaction of another connection',
      )
    }
  }

  async begin(): Promise<unknown> {
    this.#assertHeld()
    // Counts as running until its end, because a nested transaction without an end is half of its work.
    const done = this.#tx.started(this.#lender.resource.name)
    try {
      const name = this.#queue.nextSavepoint()
      const answer = await this.#sendText(`SAVEPOINT ${name}`, true)
      const nested = beginNested(this.#tx, this.#lender.resource.name, this.session)
      this.#savepoint = { name, done, errorsBefore: this.#queue.work.errors, nested }
      return answer
    } catch (error) {
      this.#leave(done)
      throw error
    }
  }

  commit(): Promise<unknown> {
    return this.#end('committed', ({ name }) => this.#sendText(`RELEASE SAVEPOINT ${name}`))
  }

  rollback(): Promise<unknown> {
    return this.#end('rolledBack', async ({ name, errorsBefore }) => {
      const hasFailed = this.#queue.work.errors > errorsBefore
      try {
        await this.#sendText(`ROLLBACK TO SAVEPOINT ${name}`)
        return await this.#sendText(`RELEASE SAVEPOINT ${name}`)
      } catch (error) {
        // A deadlock in MySQL removes the savepoints, too. The branch can only abort, and the first error says why.
        if (hasFailed) return this.#lender.nothing
        throw error
      }
    })
  }

  /** Returns the branch. A nested transaction that is still open is rolled back, as closing a connection would do. */
  release(): void {
    this.#released = true
    if (this.#savepoint !== undefined) this.rollback().catch(() => {})
  }

  async #end(state: NestedTransaction['state'], work: (savepoint: Savepoint) => Promise<unknown>): Promise<unknown> {
    const savepoint = this.#savepoint
    if (savepoint === undefined) throw new BranchStatementRefusedError('COMMIT or ROLLBACK without BEGIN')
    this.#savepoint = undefined
    savepoint.nested.state = state
    try {
      return await work(savepoint)
    } finally {
      this.#leave(savepoint.done)
    }
  }

  #leave(done: () => void): void {
    this.#queue.leave(this)
    done()
  }

  #sendText(sql: string, nests = false): Promise<unknown> {
    return this.#send(sql, (client) => this.#lender.send(client, sql), nests)
  }

  #send(text: string | undefined, send: Send<Client>, nests = false): Promise<unknown> {
    const commandsOf = (result: unknown): readonly string[] => this.#lender.commandsOf(result, text)
    return this.#queue.run({ text, send: () => send(this.#client), commandsOf }, this, nests)
  }

  #assertHeld(): void {
    if (this.#released) throw new ConnectionReleasedError(this.#lender.resource.name)
  }
}

/** Borrows the branch's session until `release`. @throws TransactionEndedError, and what opening a branch throws */
export function borrow<Client>(tx: AmbientTransaction, lender: Lender<Client>): Promise<BorrowedConnection<Client>> {
  return inBranch(tx, lender.resource, (session) => new BorrowedConnection(tx, lender, session))
}

/** Borrows it for one statement. */
export function runBorrowed<Client>(
  tx: AmbientTransaction,
  lender: Lender<Client>,
  text: string | undefined,
  send: Send<Client>,
): Promise<unknown> {
  return inBranch(tx, lender.resource, (session) => new BorrowedConnection(tx, lender, session).runCounted(text, send))
}

function verbOf(text: string | undefined): TransactionStatement | undefined {
  // Nearly every statement is none of these, which this quick test detects.
  if (text === undefined || !MAY_BE_VERB.test(text)) return undefined
  return VERBS.find(([, form]) => form.test(text))?.[0]
}
