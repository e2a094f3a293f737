import type { Gid } from '../../../src/base/index.ts'
import type { Evidence, PhaseTwoVerb } from '../../../src/databases/sql/index.ts'
import type { EngineRules } from './engine.ts'
import type { PreparedTransactions } from './prepared.ts'
import { DatabaseRefusedError, type Reason } from './refusal.ts'
import type { BranchRequest, DatabaseRequest, PreparedListing, RequestResults, Statement } from './requests.ts'
import { ServerSession, type SessionParts } from './server-session.ts'
import { LockError, type Locks, type Store, type StoreTransaction } from './store/index.ts'
import type { DatabaseAnswer } from './wire.ts'

/** What all sessions of a database share. */
export interface SessionDatabase {
  readonly rules: EngineRules
  readonly store: Store
  readonly locks: Locks
  readonly prepared: PreparedTransactions
  /** Carries out the end of a transaction. */
  end(tx: StoreTransaction, verb: PhaseTwoVerb): void
  /** What later proves that the transaction was committed. */
  tokenOf(tx: StoreTransaction): string | undefined
  list(nowMs: number): readonly PreparedListing[]
  evidence(gid: Gid, token: string | undefined): Evidence
  forget(beforeMs: number): void
}

/** The database's side of one session. A statement outside of a transaction is its own transaction. */
export class DatabaseSession extends ServerSession {
  readonly #database: SessionDatabase
  #tx: StoreTransaction | undefined
  /** A statement failed and undid the transaction, so only its end is accepted. */
  #hasFailed = false

  constructor(parts: SessionParts, database: SessionDatabase) {
    super(parts)
    this.#database = database
  }

  protected override cleanUp(): void {
    this.#rollBack()
    this.#database.prepared.disown(this)
  }

  protected override async carryOut(request: DatabaseRequest): Promise<DatabaseAnswer> {
    try {
      const value = isStatement(request) ? await this.#inTransaction(request) : await this.#step(request)
      return { kind: 'done', value }
    } catch (thrown) {
      return { kind: 'refused', reason: reasonOf(thrown) }
    }
  }

  async #inTransaction(statement: Statement): Promise<RequestResults[Statement['kind']]> {
    if (this.#hasFailed) throw new DatabaseRefusedError('failedBefore')
    const isLone = this.#tx === undefined
    const tx = this.#tx ?? this.#database.store.begin()
    this.#tx = tx
    const before = tx.undos.length
    try {
      const row = await this.#execute(tx, statement)
      if (isLone) this.#end('COMMIT')
      return row
    } catch (thrown) {
      if (!tx.isOver) {
        if (isLone) this.#rollBack()
        else this.#fail(tx, before, thrown)
      }
      throw thrown
    }
  }

  async #execute(tx: StoreTransaction, statement: Statement): Promise<RequestResults[Statement['kind']]> {
    const { store, locks } = this.#database
    if (statement.kind === 'nonsense') throw new DatabaseRefusedError('nonsense')
    const table = store.table(statement.table)
    switch (statement.kind) {
      case 'read': {
        const { key, isLocked } = statement
        if (!isLocked) return tx.sees(table.cells.get(key))
        const cell = table.cell(key)
        await locks.take(tx, cell)
        return tx.sees(cell)
      }
      case 'add': {
        const { key, column, by } = statement
        const cell = table.cell(key)
        await locks.take(tx, cell)
        const row = tx.sees(cell)
        if (row !== undefined) tx.write(cell, { ...row, [column]: Number(row[column]) + by })
        return undefined
      }
      case 'insert': {
        const cell = table.placeFor(statement.row)
        await locks.take(tx, cell)
        if (tx.sees(cell) !== undefined) throw new DatabaseRefusedError('duplicateKey')
        tx.write(cell, statement.row)
        return undefined
      }
      case 'put': {
        const cell = table.cell(statement.key)
        await locks.take(tx, cell)
        tx.write(cell, statement.row)
        return undefined
      }
      case 'scan':
        return [...table.cells.values()].map((cell) => tx.sees(cell)).filter((row) => row !== undefined)
    }
  }

  /** If only the statement is undone, the transaction keeps the statement's locks. */
  #fail(tx: StoreTransaction, before: number, thrown: unknown): void {
    const isDeadlock = thrown instanceof LockError && thrown.reason === 'deadlock'
    if (!this.#database.rules.errorsFailAll && !isDeadlock) {
      this.mark('database: an error took back its statement alone')
      return tx.undo(before)
    }
    this.#hasFailed = true
    tx.undo()
    this.#database.locks.release(tx)
  }

  async #step(step: BranchRequest): Promise<RequestResults[BranchRequest['kind']]> {
    const database = this.#database
    switch (step.kind) {
      case 'begin':
        this.#tx = database.store.begin()
        return undefined
      case 'limit':
        this.idleMsMax = step.idleMs
        if (this.#tx !== undefined) this.#tx.lockTimeoutMs = step.lockMs
        return undefined
      case 'prepare':
        return this.#prepare(step.gid)
      case 'commit':
        return this.#commit()
      case 'rollBack':
        return this.#rollBack()
      case 'settle':
        return database.prepared.settle(step.gid, step.verb, this, () => this.#pause())
      case 'list':
        return database.list(this.clock.wallMs())
      case 'evidence':
        return database.evidence(step.gid, step.token)
      case 'forget':
        database.forget(step.beforeMs)
        return undefined
    }
  }

  #prepare(gid: Gid): RequestResults['prepare'] {
    const tx = this.#tx
    if (tx === undefined || this.#hasFailed) {
      this.mark('database: PREPARE after an error rolls back')
      return this.#rollBack()
    }
    try {
      this.#database.prepared.add(gid, tx, this, this.clock.wallMs())
    } catch (refusal) {
      this.#rollBack()
      throw refusal
    }
    this.#tx = undefined
    return { token: this.#database.tokenOf(tx) }
  }

  async #commit(): Promise<boolean> {
    const tx = this.#tx
    if (tx === undefined || this.#hasFailed) {
      this.#rollBack()
      return false
    }
    await this.#pause()
    this.#end('COMMIT')
    return true
  }

  #pause(): Promise<void> | undefined {
    const [low, high] = this.faults.settleMs
    return high > 0 ? this.sleep(this.host.random.between(low, high)) : undefined
  }

  #rollBack(): undefined {
    this.#end('ROLLBACK')
  }

  #end(verb: PhaseTwoVerb): void {
    const tx = this.#tx
    this.#tx = undefined
    this.#hasFailed = false
    this.idleMsMax = undefined
    if (tx !== undefined && !tx.isOver) this.#database.end(tx, verb)
  }
}

const STATEMENTS: ReadonlySet<string> = new Set<Statement['kind']>([
  ...(['read', 'add', 'insert', 'put', 'scan', 'nonsense'] as const),
])

function isStatement(request: DatabaseRequest): request is Statement {
  return STATEMENTS.has(request.kind)
}

/** @throws every error that is not a refusal, because it is a bug in the simulator */
function reasonOf(thrown: unknown): Reason {
  if (thrown instanceof DatabaseRefusedError) return thrown.code
  if (thrown instanceof LockError) return thrown.reason === 'timeout' ? 'lockTimeout' : thrown.reason
  throw thrown
}
