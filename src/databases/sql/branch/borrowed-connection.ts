import type { AmbientTransaction } from '../context/ambient-transaction.ts'
import { refuse } from '../context/refuse.ts'
import { BranchEndedError, BranchStatementRefusedError, ConnectionReleasedError } from '../errors.ts'
import type { Resource } from '../resource.ts'
import type { Control } from '../text/classify.ts'
import { LEVEL_OPTION } from '../text/statement-rules.ts'
import {
  type Call,
  type CommandsOf,
  LENDABLE,
  type Lendable,
  type LocalSettings,
  refuseForeignWrite,
  type StatementGate,
  savepointStatements,
  statementOf,
} from './statement-gate.ts'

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

/** An ORM's or a driver's own transaction inside a branch, where it is a savepoint. */
export interface NestedTransaction {
  /** Its `session` is what `tx.enlist` returns, and is no handle of the nested transaction. */
  readonly branch: LendingBranch
  /** Changes when its end is requested, not when the database has answered. */
  state: 'open' | 'committed' | 'rolledBack'
}

interface Savepoint extends NestedTransaction {
  readonly name: string
  /** Notifies the transaction that this work has ended. */
  readonly done: () => void
  readonly settings: LocalSettings | undefined
  /** The branch's errors before the savepoint, including those of other senders while it waited for its turn. */
  errorsBefore: number
  hasOnlyRead: boolean
}

/** The latest one of each branch, by the name of its database. */
const latest = new WeakMap<AmbientTransaction, Map<string, NestedTransaction>>()

const DURING_ROLLBACK =
  'a statement was sent on a connection while its ROLLBACK was running, so it would not be rolled back. ' +
  'Await all work of a nested transaction before it ends (Promise.all does not after a failure), and await the ROLLBACK'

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
  /** The number of its rollbacks that have not ended. */
  #rollbacks = 0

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

  /** @throws TransactionEndedError, ConnectionReleasedError, NestedTransactionOpenError, BranchStatementRefusedError, UnsafeCallError */
  async run(call: Call<Client>): Promise<unknown> {
    const { control } = this.lendable.queue.work.factsOf(call.text ?? '')
    // Also after the transaction's end, where a refusal would hide the error that the caller handles.
    if (control?.kind === 'rollback' && (this.#savepoint !== undefined || this.#hasJustEnded)) return this.rollback()
    this.#assertUsable()
    const done = this.tx.started(this.#lender.resource.name)
    try {
      return await this.runCounted(call, this)
    } finally {
      done()
    }
  }

  /** The same for a call that the transaction counts already. @param connection see `Statement` */
  runCounted(call: Call<Client>, connection: object): Promise<unknown> {
    const { client, queue } = this.lendable
    const { control, isPlainRead } = queue.work.factsOf(call.text ?? '')
    if (control?.kind === 'begin') return this.begin(control)
    if (control?.kind === 'commit' || control?.kind === 'rollback') return this[control.kind]()
    const savepoint = this.#savepoint
    if (savepoint === undefined && this.#rollbacks > 0 && !isPlainRead) throw refuse(DURING_ROLLBACK, 'nothing')
    this.#hasJustEnded = false
    if (savepoint !== undefined) savepoint.hasOnlyRead &&= isPlainRead || control !== undefined
    let send = (): unknown => savepoint?.settings?.before(call)?.then(() => call.send(client)) ?? call.send(client)
    if (control !== undefined) send = this.#setTransaction(control, savepoint !== undefined, send)
    const isExtended = call.isExtended && control === undefined
    const use = { connection, isExtended, maySetUp: this.maySetUp, isNested: savepoint !== undefined }
    return queue.run(Object.assign(statementOf(call, send, this.#lender.commandsOf), use), this)
  }

  /** @param modes what its BEGIN asks for */
  async begin(modes?: Control): Promise<unknown> {
    this.#assertUsable()
    const { queue, settings } = this.lendable
    if (this.#savepoint !== undefined) throw queue.refuse('BEGIN in a nested transaction')
    const resource = this.#lender.resource.name
    const savepoint: Savepoint = {
      branch: this.#branch,
      state: 'open',
      name: queue.nextSavepoint(),
      // Counts as running until its end, because a nested transaction that never ends is incomplete work.
      done: this.tx.started(resource),
      settings: settings?.nested(),
      errorsBefore: queue.work.errors,
      hasOnlyRead: true,
    }
    this.#savepoint = savepoint
    const checkModes = async (): Promise<void> => {
      if (modes === undefined || (await this.#isInEffect(modes))) return
      throw queue.refuse(`BEGIN with a level or an option that the transaction does not have (${LEVEL_OPTION})`)
    }
    try {
      await this.#control('begins', [`SAVEPOINT ${savepoint.name}`], checkModes)
      savepoint.errorsBefore = queue.work.errors
      latest.getOrInsertComputed(this.tx, () => new Map()).set(resource, savepoint)
      return this.#lender.answer('BEGIN')
    } catch (error) {
      if (this.#savepoint === savepoint) this.#close('rolledBack').done()
      throw error
    }
  }

  async commit(): Promise<unknown> {
    this.#assertUsable()
    if (this.#savepoint === undefined) throw this.lendable.queue.refuse('COMMIT without BEGIN')
    const { name, settings, done } = this.#close('committed')
    try {
      await this.#control('ends', [`RELEASE SAVEPOINT ${name}`], () => settings?.restore())
    } catch (error) {
      // After a failed statement, PostgreSQL only says that the transaction is aborted. The first error says why.
      throw this.lendable.queue.work.poisonedBy ?? error
    } finally {
      done()
    }
    return this.#lender.answer('COMMIT')
  }

  async rollback(): Promise<unknown> {
    if (this.#isReleased) throw new ConnectionReleasedError(this.#lender.resource.name)
    if (this.#savepoint !== undefined) await this.#rollBackTo(this.#close('rolledBack'))
    else if (!this.#hasJustEnded) throw this.lendable.queue.refuse('ROLLBACK without BEGIN')
    return this.#lender.answer('ROLLBACK')
  }

  /**
   * Returns the branch. A nested transaction that is still open is rolled back. P10: unless it has failed or only read, or the borrower
   * closes the connection, the application may count on its work, so the branch can only abort.
   */
  release(closes = false): void {
    const { queue } = this.lendable
    const savepoint = this.#savepoint
    if (savepoint?.errorsBefore === queue.work.errors) {
      if (savepoint.hasOnlyRead && queue.leave(this)) {
        queue.work.noteSavepoints([{ kind: 'release', name: savepoint.name }], this, [])
        this.#close('committed').done()
      } else if (!closes) {
        refuse(`a connection to "${queue.resource}" was released after BEGIN, without COMMIT or ROLLBACK`, queue.work)
      }
    }
    if (this.#savepoint !== undefined) this.rollback().catch(() => {})
    this.#isReleased = true
  }

  /** `SET TRANSACTION` needs no statement if it changes nothing. A savepoint has no level of its own. */
  #setTransaction(modes: Control, isNested: boolean, send: () => unknown): () => Promise<unknown> {
    return async () => {
      if (await this.#isInEffect(modes)) return this.#lender.answer('SET')
      if (!isNested || modes.level === undefined) return send()
      const what = `SET TRANSACTION in a nested transaction (${LEVEL_OPTION})`
      throw refuse(new BranchStatementRefusedError(what), this.lendable.queue.work)
    }
  }

  /** Call it during a turn. */
  async #isInEffect({ level, access, hasOtherOptions }: Control): Promise<boolean> {
    const given = this.tx.isolationOf(this.#lender.resource.name)
    const mustAsk = access !== undefined || (level !== undefined && given === undefined)
    const actual = mustAsk ? await this.lendable.queue.readModes() : undefined
    const hasLevel = level === undefined || level === (given ?? actual?.level)
    return hasLevel && (access === undefined || access === actual?.access) && !hasOtherOptions
  }

  async #rollBackTo({ name, errorsBefore, done }: Savepoint): Promise<void> {
    this.#rollbacks += 1
    try {
      await this.#control('ends', [`ROLLBACK TO SAVEPOINT ${name}`, `RELEASE SAVEPOINT ${name}`])
    } catch (error) {
      // A deadlock in MySQL removes the savepoints, too. The branch can only abort, and the first error says why.
      const hadFailed = this.lendable.queue.work.errors > errorsBefore + 1
      if (!hadFailed && !(error instanceof BranchEndedError)) throw error
    } finally {
      this.#rollbacks -= 1
      done()
    }
  }

  #close(state: NestedTransaction['state']): Savepoint {
    const savepoint = this.#savepoint!
    savepoint.state = state
    this.#savepoint = undefined
    this.#hasJustEnded = true
    this.#mayBeOutlived ||= state === 'rolledBack'
    return savepoint
  }

  /** Sends savepoint statements in one turn, and then runs `after`. */
  #control(nesting: 'begins' | 'ends', statements: readonly string[], after?: () => unknown): Promise<unknown> {
    const { client, queue } = this.lendable
    const send = async (): Promise<void> => {
      for (const text of statements) await this.#lender.send(client, text)
      await after?.()
    }
    return queue.run({ ...savepointStatements(statements, send), nesting }, this)
  }

  #assertUsable(): void {
    const { resource, gid } = this.lendable.queue
    const refusal = this.#isReleased ? new ConnectionReleasedError(resource) : refuseForeignWrite(resource, gid)
    if (refusal !== undefined) throw refusal
  }
}

/** The nested transaction that is open in the branch of this database, if any. Does not open the branch. */
export function openNested(tx: AmbientTransaction, resource: string): NestedTransaction | undefined {
  const nested = latest.get(tx)?.get(resource)
  return nested?.state === 'open' ? nested : undefined
}

/** As `inBranch`, with a borrowed connection. */
async function withBorrowed<Client, T>(
  tx: AmbientTransaction,
  lender: Lender<Client>,
  work: (lease: BorrowedConnection<Client>) => T | Promise<T>,
): Promise<T> {
  const done = tx.started(lender.resource.name)
  try {
    return await work(new BorrowedConnection(tx, lender, await tx.branchIn(lender.resource)))
  } finally {
    done()
  }
}

/** Borrows the branch's session until `release`. @throws TransactionEndedError, and what opening a branch throws */
export function borrow<Client>(tx: AmbientTransaction, lender: Lender<Client>): Promise<BorrowedConnection<Client>> {
  return withBorrowed(tx, lender, (lease) => lease)
}

/** Borrows it for one plain call. All plain calls count as one connection. */
export function runBorrowed<Client>(
  tx: AmbientTransaction,
  lender: Lender<Client>,
  call: Call<Client>,
): Promise<unknown> {
  return withBorrowed(tx, lender, (lease) => lease.runCounted(call, lender))
}
