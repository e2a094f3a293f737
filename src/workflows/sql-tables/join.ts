import { option } from '../../base/index.ts'
import type { Transaction } from '../../client/index.ts'
import type { Send } from '../../databases/sql/index.ts'

/** The last argument of `send`, `once`, `begin` and `tell`. */
export interface JoinOptions {
  /**
   * The handle of an ORM's or a driver's own transaction in the same database: the call commits or rolls back with that
   * transaction. Default: the running `concordat.transaction()` or saga step, if there is one.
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

const checkOptions = option.object({ transaction: option.passedOn<unknown>() })

/** @throws InvalidOptionsError */
export function handleOf(options: JoinOptions | undefined): unknown {
  return options === undefined ? undefined : checkOptions(options).transaction
}
