import { option } from '../../base/index.ts'
import { isJoined, type Transaction, type WriteWatch } from '../../client/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import {
  type AmbientTransaction,
  ambience,
  ambientTransaction,
  asGuest,
  type NestedTransaction,
  NestedTransactionOpenError,
  openNested,
  type Resource,
  refuse,
} from '../../databases/sql/index.ts'
import { HandleTransaction } from './handle-transaction.ts'
import { ENDED, refusedHandle } from './orm-handles.ts'
import { besideSavepoints, inheritedHandle, inSavepoint, type SavepointPlace } from './savepoint-scope.ts'
import type { TableSessions } from './table-sessions.ts'

/** The last argument of `send`, `once`, `begin` and `tell`. */
export interface JoinOptions {
  /**
   * The handle of an ORM's or a driver's own transaction in the same database: the call commits or rolls back with that
   * transaction. Default: the running `concordat.transaction()` or saga step, if there is one. Without either,
   * `once` runs in a transaction of its own, and the other calls must be in `outside()`.
   *
   * - The handle may come from another pool to the same database. A pool, the ORM itself, a finished transaction or
   *   another database is refused with `INVALID_OPTIONS`.
   * - Do not keep a Drizzle handle: once its connection serves another transaction, the two cannot be told apart.
   * - Calls inside the work of `once` inherit its handle. If that work throws, the rollback to its savepoint also undoes
   *   your own concurrent statements on the handle, and a surrounding `concordat.transaction()` then aborts. So it does if
   *   the work may have written to another participant.
   * - Without a handle, a call runs in an ORM's transaction that is open inside `concordat.transaction()`. If that one rolls back, the
   *   whole transaction aborts, because the call may have come from parallel code.
   */
  readonly transaction?: object | undefined
}

/** An invocation of a public method that writes to Concordat's tables. */
export interface JoinedCall<T> {
  /** For warnings and errors: `send`, `once`, `begin` or `tell`. */
  readonly name: string
  /** As the application passed them. `join` validates them. */
  readonly options: JoinOptions | undefined
  /**
   * Runs in the caller's transaction.
   *
   * @param tx undefined in an ORM's or a driver's transaction that is not nested in one of Concordat. Nothing reports
   * its commit.
   */
  readonly joined: (send: Send, tx: Transaction | undefined) => Promise<T>
  /** Runs instead if the caller has no transaction. */
  readonly alone: () => Promise<T>
  /** Whether `joined` runs application code. If that code fails, none of the writes of `joined` may commit. */
  readonly runsApplicationCode?: boolean
}

/** The Concordat transaction in which a call starts. */
interface Caller {
  readonly ambient: AmbientTransaction
  readonly tx: Transaction
  /** The nested transaction that was open at the start. A later one can't be the caller's. */
  readonly nested: NestedTransaction | undefined
}

const checkOptions = option.object({ transaction: option.passedOn<unknown>() })

export interface TransactionJoinerParts {
  readonly resource: Resource<unknown>
  readonly sessions: TableSessions
  /** The quoted name of one of the tables. */
  readonly table: string
  /** Checks the tables. @param caller sends in the caller's transaction, if there is one */
  readonly open: (caller?: Send) => Promise<void>
  readonly sendIn: (tx: Transaction) => Promise<Send>
}

/** Implements `ApplicationTables.join`. */
export class TransactionJoiner {
  readonly #parts: TransactionJoinerParts

  constructor(parts: TransactionJoinerParts) {
    this.#parts = parts
  }

  async join<T>(call: JoinedCall<T>): Promise<T> {
    const { resource } = this.#parts
    const handle = handleOf(call.options) ?? inheritedHandle(resource)
    const ambient = ambientTransaction()
    const done = ambient?.started(resource.name)
    const tx = ambient?.transaction as Transaction | undefined
    // A service that joined the transaction may respond from within the application's code. The call would then count
    // as not awaited.
    if (call.runsApplicationCode && tx !== undefined && isJoined(tx)) done?.()
    const caller = ambient && tx && { ambient, tx, nested: openNested(ambient, resource.name) }
    try {
      if (handle !== undefined && handle !== tx) return await this.#inHandle(call, handle, caller)
      if (caller !== undefined) return await this.#inBranch(call, caller)
      // A call that runs the application's work commits together with it.
      if (ambience() !== 'outside' && !call.runsApplicationCode) throw refuseAlone(call)
      await this.#parts.open()
      return await call.alone()
    } finally {
      done?.()
    }
  }

  /** Its statements are guests, because the caller may be inside of a nested transaction that waits for them. */
  async #inBranch<T>(call: JoinedCall<T>, { tx }: Caller): Promise<T> {
    const { sessions, open, sendIn } = this.#parts
    const send: Send = (...statement) => asGuest(() => sessions.overPool(...statement))
    let hasBegun = false
    try {
      await open(sessions.hasPool ? send : undefined)
      hasBegun = true
      return await call.joined(sessions.hasPool ? sessions.qualified(send, isNotFresh) : await sendIn(tx), tx)
    } catch (error) {
      // Otherwise the caller could catch the error, and commit a part of the call.
      if (hasBegun && call.runsApplicationCode) abort(tx, error)
      throw error
    }
  }

  async #inHandle<T>(call: JoinedCall<T>, handle: unknown, caller: Caller | undefined): Promise<T> {
    const { resource, sessions, open, table } = this.#parts
    const own = await HandleTransaction.of(handle, resource, sessions)
    const { identity, tracker, branchOf } = own.connection
    // A connection that the pool's watch tracks was taken outside of any branch.
    const isNested = tracker?.pool === undefined && handle !== caller?.nested?.branch.session
    const around = isNested ? caller?.nested : undefined
    const inBranch = branchOf === resource.name || around !== undefined ? caller : undefined
    const place = { handle, resource, connection: identity }
    const direct: Send = (...statement) =>
      around === undefined || around.state === 'open' ? own.send(...statement) : Promise.reject(refusedHandle(ENDED))
    const unqualified = besideSavepoints(direct, place)
    const send = sessions.qualified(unqualified, isNotFresh)
    const check = async (): Promise<void> => {
      await own.assertDatabase(unqualified, sessions)
      await open(unqualified)
      if (branchOf === undefined) await own.assertOpen(send, table)
    }
    const work = (): Promise<T> => call.joined(send, inBranch?.tx)
    try {
      if (!call.runsApplicationCode) return await check().then(work)
      const isInBranch = inBranch !== undefined
      return await inSavepoint(direct, { ...place, isInBranch, around: caller && surroundings(caller) }, check, work)
    } catch (error) {
      // The call's earlier statements have not been rolled back.
      const isPartial = around?.state === 'committed' || error instanceof NestedTransactionOpenError
      if (inBranch !== undefined && isPartial) abort(inBranch.tx, error)
      throw error
    }
  }
}

/** An ORM's transaction leaves no trace in the async context, and may be on another pool. So one may be open around any call. */
function refuseAlone({ name }: JoinedCall<unknown>): Error {
  return refuse(
    `${name}() was called without a transaction, so it would commit even if an ORM's transaction around it rolls back. ` +
      "Call it in concordat.transaction(), or pass the handle of the ORM's transaction in the last argument: { transaction: trx }. " +
      'If it is meant to commit by itself, call it in outside(() => …).',
  )
}

function surroundings({ ambient, tx }: Caller): SavepointPlace['around'] {
  const message = 'work continued after the rollback of its savepoint; await all of it before it throws'
  const { writes } = tx as Transaction & { readonly writes: WriteWatch }
  return { writes, onPartialWork: (error) => abort(tx, error), onLateWork: () => refuse(message, ambient) }
}

function isNotFresh(): boolean {
  return false
}

function abort(tx: Transaction, cause: unknown): void {
  try {
    tx.abort(cause)
  } catch {
    // The caller throws the original error instead.
  }
}

/** @throws InvalidOptionsError */
function handleOf(options: JoinOptions | undefined): unknown {
  return options === undefined ? undefined : checkOptions(options).transaction
}
