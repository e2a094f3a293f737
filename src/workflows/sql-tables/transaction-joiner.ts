import { option } from '../../base/index.ts'
import { isJoined, type Transaction, TransactionEndedError } from '../../client/index.ts'
import type { Send } from '../../databases/sql/index.ts'
import {
  type AmbientTransaction,
  ambience,
  ambientTransaction,
  detached,
  type NestedTransaction,
  openNested,
  type Resource,
  UnsafeCallError,
} from '../../databases/sql/index.ts'
import { HandleTransaction } from './handle-transaction.ts'
import { ENDED, refusedHandle } from './orm-handles.ts'
import { inheritedHandle, inSavepoint } from './savepoint-scope.ts'
import type { TableSessions } from './table-sessions.ts'

/** The last argument of `send`, `once`, `begin` and `tell`. */
export interface JoinOptions {
  /**
   * The handle of an ORM's or a driver's own transaction in the same database: the call commits or rolls back with that
   * transaction. Default: the running `concordat.transaction()` or saga step, if there is one. With `strict`, a call
   * that has neither must be in `outside()`.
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

const PASS_HANDLE =
  'To make the call a part of that transaction, pass its handle in the last argument: { transaction: trx }.'

const checkOptions = option.object({ transaction: option.passedOn<unknown>() })

export interface TransactionJoinerParts {
  readonly resource: Resource<unknown>
  readonly sessions: TableSessions
  readonly isStrict: boolean
  /** The quoted name of one of the tables. */
  readonly table: string
  /** Checks the tables. @param caller sends in the caller's transaction, if there is one */
  readonly open: (caller?: Send) => Promise<void>
  readonly sendIn: (tx: Transaction) => Promise<Send>
}

/** Implements `ApplicationTables.join`. */
export class TransactionJoiner {
  readonly #parts: TransactionJoinerParts
  readonly #warned = new Set<string>()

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
    // A nested transaction that is not open yet can't be the caller's.
    const nested = ambient && openNested(ambient, resource.name)
    try {
      if (handle !== undefined && handle !== tx) return await this.#inHandle(call, handle, tx, nested)
      if (ambient !== undefined && tx !== undefined) return await this.#inBranch(call, ambient, tx, nested)
      if (ambience() !== 'outside') this.#checkAlone(call.name)
      await this.#parts.open()
      return await call.alone()
    } finally {
      done?.()
    }
  }

  async #inBranch<T>(
    call: JoinedCall<T>,
    { txid }: AmbientTransaction,
    tx: Transaction,
    nested: NestedTransaction | undefined,
  ): Promise<T> {
    const { sessions, open, sendIn } = this.#parts
    if (!sessions.hasPool) {
      await open()
      return abortOnFailure(call, tx, await sendIn(tx))
    }
    const inside = nested && sessions.over(nested.session)
    const send: Send = (text, ...values) => {
      if (nested?.state === 'rolledBack') return Promise.reject(new TransactionEndedError(txid))
      return (inside !== undefined && nested?.state === 'open' ? inside : sessions.overPool)(text, ...values)
    }
    await open(send)
    return abortOnFailure(call, tx, sessions.qualified(send, isNotFresh))
  }

  async #inHandle<T>(
    call: JoinedCall<T>,
    handle: unknown,
    tx: Transaction | undefined,
    nested: NestedTransaction | undefined,
  ): Promise<T> {
    const { resource, sessions, open, table } = this.#parts
    const own = await HandleTransaction.of(handle, resource, sessions)
    const { identity, tracker, branchOf } = own.connection
    // A connection that the pool's watch tracks was taken outside of any branch.
    const around = tracker?.pool === undefined ? nested : undefined
    const unqualified: Send = (text, ...values) =>
      around === undefined || around.state === 'open' ? own.send(text, ...values) : Promise.reject(refusedHandle(ENDED))
    await open(unqualified)
    const send = sessions.qualified(unqualified, isNotFresh)
    if (branchOf === undefined) await own.assertOpen(send, table)
    const inBranchOf = branchOf !== undefined || around !== undefined ? tx : undefined
    if (!call.runsApplicationCode) return call.joined(send, inBranchOf)
    return inSavepoint(send, { handle, resource, connection: identity }, () => call.joined(send, inBranchOf))
  }

  /**
   * An ORM's transaction leaves no trace in the async context. One that is open on the pool may be another request's,
   * and the caller's may be on another pool. So `strict` refuses the call whether or not one is open.
   */
  #checkAlone(name: string): void {
    const { resource, sessions, isStrict } = this.#parts
    const advice = `${PASS_HANDLE} If the call is meant to commit on its own, wrap it in outside().`
    if (isStrict) {
      throw new UnsafeCallError(
        `${name}() was called outside of concordat.transaction(), so it would commit even if an ORM's transaction around it rolls back. ${advice}`,
      )
    }
    if (!sessions.watch?.open.size || this.#warned.has(name)) return
    this.#warned.add(name)
    process.emitWarning(
      `${name}() commits on its own, but an ORM or a driver has a transaction open in database "${resource.name}". ${advice}`,
      { type: 'ConcordatWarning' },
    )
  }
}

/** Calls application code from background work. With `strict`, only the application's own `outside()` permits anything. */
export function callApplication<T>({ isStrict }: { readonly isStrict: boolean }, code: () => T): T | Promise<T> {
  return isStrict ? detached(async () => code()) : code()
}

function isNotFresh(): boolean {
  return false
}

/**
 * Aborts `tx` if application code fails. Otherwise the caller could catch the error and commit, and partial work would
 * be recorded as done.
 */
async function abortOnFailure<T>(call: JoinedCall<T>, tx: Transaction, send: Send): Promise<T> {
  try {
    return await call.joined(send, tx)
  } catch (error) {
    try {
      if (call.runsApplicationCode) tx.abort(error)
    } catch {
      // Rethrow the original error instead.
    }
    throw error
  }
}

/** @throws InvalidOptionsError */
function handleOf(options: JoinOptions | undefined): unknown {
  return options === undefined ? undefined : checkOptions(options).transaction
}
