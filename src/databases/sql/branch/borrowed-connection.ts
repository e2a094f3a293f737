import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { BranchEndedError, BranchStatementRefusedError, ConnectionReleasedError, UnsafeCallError } from '../errors.ts'
import type { Resource } from '../resource.ts'
import { LEVEL_OPTION } from '../text/statement-rules.ts'
import { warnOnce } from '../warn-once.ts'
import { beginNested, type NestedTransaction } from './nested-transaction.ts'
import { RunningRollback } from './running-rollback.ts'
import {
  type Call,
  type CommandsOf,
  LENDABLE,
  type Lendable,
  type LocalSettings,
  refuseForeign,
  type StatementGate,
} from './statement-gate.ts'
import type { Nesting } from './statement-queue.ts'

/** A database whose branches' sessions can be borrowed, and the operations of its driver. */
export interface Lender<Client> {
  readonly resource: Resource<unknown>
  /** Sends SQL in the driver's client. */
  readonly send: (client: Client, sql: string) => Promise<unknown>
  readonly commandsOf: CommandsOf
  /** Creates the driver's result for a statement without rows. */
  readonly answer: (command: string) => unknown
}

/** The branch in the lender's database. If the application has wrapped it, only its session has the `Lendable`. */
interface LendingBranch {
  /** The client as the application sees it. */
  readonly session: unknown
  readonly [LENDABLE]?: Lendable | undefined
}

/** An open nested transaction. */
interface Savepoint {
  readonly name: string
  /** Notifies the transaction that this work has ended. */
  readonly done: () => void
  readonly settings: LocalSettings | undefined
  /** The branch's errors before the savepoint, including those of other senders while it waited for its turn. */
  errorsBefore: number
  /** Defined as soon as the database has created the savepoint. */
  nested?: NestedTransaction
}

/**
 * The branch's session, lent to an ORM that takes a connection from an ambient pool inside a transaction. To the ORM it
 * looks like any connection, so the ORM's own transactions work: BEGIN creates a savepoint, COMMIT releases it,
 * ROLLBACK rolls back to it.
 *
 * 1. It owns the branch only while it has an open nested transaction.
 * 2. Each call takes one turn in the branch's queue, at once. So calls keep their order, whether they are awaited or
 *    not.
 * 3. After `release` it sends nothing.
 */
export class BorrowedConnection<Client> implements StatementGate<Client> {
  readonly tx: AmbientTransaction
  readonly lendable: Lendable<Client>
  /** Whether the borrower treats the connection as newly opened, and may run a hook such as Kysely's `onCreateConnection`. */
  maySetUp = false
  readonly #branch: LendingBranch
  readonly #lender: Lender<Client>
  #savepoint: Savepoint | undefined
  /**
   * Whether the last call ended a nested transaction or failed to begin one, so that a ROLLBACK has nothing to undo.
   */
  #hasJustEnded = false
  #isReleased = false
  #mayBeOutlived = false
  #lastRollback: RunningRollback | undefined

  constructor(tx: AmbientTransaction, lender: Lender<Client>, branch: LendingBranch) {
    this.tx = tx
    this.lendable = (branch[LENDABLE] ?? (branch.session as LendingBranch)[LENDABLE]) as Lendable<Client>
    this.#branch = branch
    this.#lender = lender
  }

  get isReleased(): boolean {
    return this.#isReleased
  }

  /** Whether code of a failed nested transaction may still hold it. */
  get mayBeOutlived(): boolean {
    return this.#mayBeOutlived
  }

  /** @throws TransactionEndedError, ConnectionReleasedError, NestedTransactionOpenError, BranchStatementRefusedError */
  async run(call: Call<Client>): Promise<unknown> {
    this.#assertHeld()
    // Also after the transaction's end, where a refusal would hide the error that the caller handles.
    const { control } = this.lendable.queue.work.factsOf(call.text ?? '')
    if (control?.kind === 'rollback' && (this.#savepoint !== undefined || this.#hasJustEnded)) return this.rollback()
    const refusal = refuseForeign(this.lendable.queue)
    if (refusal !== undefined) throw refusal
    const done = this.tx.started(this.#lender.resource.name)
    try {
      return await this.runCounted(call)
    } finally {
      done()
    }
  }

  /** The same for a call that the transaction counts already. */
  runCounted(call: Call<Client>): Promise<unknown> {
    const { text } = call
    const { control, isPlainRead } = this.lendable.queue.work.factsOf(text ?? '')
    if (control?.kind === 'commit' || control?.kind === 'rollback') return this[control.kind]()
    const asked = control?.level
    const isInEffect = asked === undefined || asked === this.tx.isolationOf(this.#lender.resource.name)
    if (control !== undefined && control.access === undefined && !control.hasOtherOptions && isInEffect)
      return control.kind === 'begin' ? this.begin() : Promise.resolve(this.#lender.answer('SET'))
    this.#hasJustEnded = control?.kind === 'begin'
    if (this.#hasJustEnded) {
      throw new BranchStatementRefusedError(`BEGIN with an isolation level or another option (${LEVEL_OPTION})`)
    }
    if (asked !== undefined && this.#savepoint !== undefined) {
      throw new BranchStatementRefusedError(`SET TRANSACTION in a nested transaction (${LEVEL_OPTION})`)
    }
    if (this.#lastRollback?.hasEnded === false && this.#savepoint === undefined && !isPlainRead)
      return this.#lastRollback.admit(text, this.tx.isStrict === true, () => this.#send(call))
    return this.#send(call)
  }

  async begin(): Promise<unknown> {
    this.#assertHeld()
    const { queue, settings } = this.lendable
    if (this.#savepoint !== undefined) throw queue.refuse('BEGIN in a nested transaction')
    const resource = this.#lender.resource.name
    // Counts as running until its end, because a nested transaction that never ends is incomplete work.
    const done = this.tx.started(resource)
    const name = queue.nextSavepoint()
    const savepoint: Savepoint = { name, done, settings: settings?.nested(), errorsBefore: queue.work.errors }
    this.#savepoint = savepoint
    try {
      await this.#control('begins', [`SAVEPOINT ${name}`])
      savepoint.errorsBefore = queue.work.errors
      if (this.#savepoint === savepoint)
        savepoint.nested = beginNested(this.tx, resource, this.#branch.session as object)
      return this.#lender.answer('BEGIN')
    } catch (error) {
      if (this.#savepoint === savepoint) this.#close('rolledBack').done()
      throw error
    }
  }

  async commit(): Promise<unknown> {
    this.#assertHeld()
    if (this.#savepoint === undefined) throw this.lendable.queue.refuse('COMMIT without BEGIN')
    const { name, settings, done } = this.#close('committed')
    try {
      await this.#control('ends', [`RELEASE SAVEPOINT ${name}`], settings)
    } catch (error) {
      // After a failed statement, PostgreSQL only says that the transaction is aborted. The first error says why.
      throw this.lendable.queue.work.poisonedBy ?? error
    } finally {
      done()
    }
    return this.#lender.answer('COMMIT')
  }

  async rollback(): Promise<unknown> {
    this.#assertHeld()
    if (this.#savepoint !== undefined) await this.#rollBackTo(this.#close('rolledBack'))
    else if (!this.#hasJustEnded) throw this.lendable.queue.refuse('ROLLBACK without BEGIN')
    return this.#lender.answer('ROLLBACK')
  }

  /**
   * Returns the branch. A nested transaction that is still open is rolled back. P10: unless it has failed, or the borrower closes the
   * connection, the application may count on its work, so under `strict` the branch can only abort.
   */
  release(closes = false): void {
    const { work, resource } = this.lendable.queue
    if (!closes && this.#savepoint?.errorsBefore === work.errors) {
      const message = `a connection to "${resource}" was released after BEGIN, without COMMIT or ROLLBACK`
      if (this.tx.isStrict === true) work.poison(new UnsafeCallError(message))
      else if (this.tx.transaction !== undefined) warnOnce(`${message}, so that work is rolled back.`)
    }
    const lateWrite = this.#lastRollback?.checkRelease()
    if (lateWrite !== undefined) work.poison(lateWrite)
    if (this.#savepoint !== undefined) this.rollback().catch(() => {})
    this.#isReleased = true
  }

  async #rollBackTo({ name, errorsBefore, done }: Savepoint): Promise<void> {
    const rollback = new RunningRollback()
    this.#lastRollback = rollback
    try {
      await this.#control('ends', [`ROLLBACK TO SAVEPOINT ${name}`, `RELEASE SAVEPOINT ${name}`])
    } catch (error) {
      // A deadlock in MySQL removes the savepoints, too. The branch can only abort, and the first error says why.
      const hadFailed = this.lendable.queue.work.errors > errorsBefore + 1
      if (!hadFailed && !(error instanceof BranchEndedError)) throw error
    } finally {
      rollback.end()
      done()
    }
  }

  #close(state: NestedTransaction['state']): Savepoint {
    const savepoint = this.#savepoint!
    this.#savepoint = undefined
    this.#hasJustEnded = true
    this.#mayBeOutlived ||= state === 'rolledBack'
    if (savepoint.nested !== undefined) savepoint.nested.state = state
    return savepoint
  }

  /** Sends savepoint statements in one turn. */
  #control(nesting: Nesting, statements: readonly string[], settings?: LocalSettings): Promise<unknown> {
    const { client, queue } = this.lendable
    const send = async (): Promise<void> => {
      for (const text of statements) await this.#lender.send(client, text)
      await settings?.restore()
    }
    const commandsOf = (): readonly string[] => statements.map((text) => text.slice(0, text.indexOf(' ')))
    return queue.run({ text: statements.join('; '), send, commandsOf, nesting }, this)
  }

  #send(call: Call<Client>): Promise<unknown> {
    const { client, queue } = this.lendable
    const { text, withValues, isStream, isExtended } = call
    const nested = this.#savepoint?.settings
    const send = (): unknown => nested?.before(call)?.then(() => call.send(client)) ?? call.send(client)
    const commandsOf = (result: unknown): readonly string[] => (isStream ? [] : this.#lender.commandsOf(result, text))
    const [maySetUp, isNested] = [this.maySetUp, this.#savepoint !== undefined]
    return queue.run({ text, withValues, send, commandsOf, isExtended, maySetUp, isNested }, this)
  }

  #assertHeld(): void {
    if (this.#isReleased) throw new ConnectionReleasedError(this.#lender.resource.name)
  }
}

/** As `inBranch`, with a borrowed connection. */
export async function withBorrowed<Client, T>(
  tx: AmbientTransaction,
  lender: Lender<Client>,
  work: (lease: BorrowedConnection<Client>) => T | Promise<T>,
): Promise<T> {
  const { resource } = lender
  const done = tx.started(resource.name)
  try {
    const branch = tx.branchIn === undefined ? { session: await tx.enlist(resource) } : await tx.branchIn(resource)
    return await work(new BorrowedConnection(tx, lender, branch))
  } finally {
    done()
  }
}

/** Borrows the branch's session until `release`. @throws TransactionEndedError, and what opening a branch throws */
export function borrow<Client>(tx: AmbientTransaction, lender: Lender<Client>): Promise<BorrowedConnection<Client>> {
  return withBorrowed(tx, lender, (lease) => lease)
}

/** Borrows it for one statement. */
export function runBorrowed<Client>(
  tx: AmbientTransaction,
  lender: Lender<Client>,
  call: Call<Client>,
): Promise<unknown> {
  return withBorrowed(tx, lender, (lease) => lease.runCounted(call))
}
