import { toError } from '../base/index.ts'
import { ambientTransaction, within } from '../databases/sql/index.ts'
import { ActiveTransaction } from './active-transaction.ts'
import { requiredTransaction } from './ambient.ts'
import { TransactionAbortedError, UnsupportedTransactionError } from './errors.ts'
import { checkEager } from './lazy-work.ts'
import { NestedScopes } from './nested-scopes.ts'
import { mayRunAgain } from './retryable.ts'
import type { Transaction } from './transaction.ts'

/**
 * Runs the method that has begun the current transaction.
 * P10: NestJS subscribes to an Observable after the commit, and each of its statements would then commit by itself.
 *
 * @param name of the method, for messages
 * @throws UnsafeCallError if the result is an Observable or a generator, and what `work` throws
 */
export function runEager<T>(name: string, work: () => T | PromiseLike<T>): Promise<T> {
  const tx = ambientTransaction()!
  return within(tx, work).then((result) => checkEager(name, result))
}

/**
 * Runs `work` in the caller's transaction. If it fails, only its own work is rolled back.
 *
 * @param name of the method, for messages
 * @throws TransactionRequiredError; UnsafeCallError if the result is lazy, and would run outside of the savepoint; and what `work` throws
 */
export async function runNested<T>(work: () => T | PromiseLike<T>, name = 'a nested transaction'): Promise<T> {
  const tx = requiredTransaction('a nested transaction')
  if (!(tx instanceof ActiveTransaction))
    throw new UnsupportedTransactionError('another copy of this package began the transaction; install only one')
  const ambient = ambientTransaction()!
  const done = ambient.started('a nested transaction')
  try {
    return await NestedScopes.of(tx).run(async () => checkEager(name, await within(ambient, work)))
  } finally {
    done()
  }
}

/**
 * Runs `work` as a part of the caller's transaction. If it fails, it may be half done. So the nested transaction around it, or else
 * the whole one, is rolled back even if the caller catches the error. Spring calls this rollback-only.
 *
 * @param name of the method, for messages
 */
export async function runJoined<T>(name: string, work: () => T | PromiseLike<T>): Promise<T> {
  const tx = requiredTransaction(name)
  const ambient = ambientTransaction()!
  // P10: between two of its statements, nothing else shows that a method was not awaited.
  const done = ambient.started(name)
  try {
    // A lazy result would fail later, where nothing marks the transaction.
    return checkEager(name, await within(ambient, work))
  } catch (error) {
    const what = `${name} failed inside its caller's transaction, and the error was caught`
    if (ambient.transaction !== undefined) markRollbackOnly(tx, what, error)
    throw error
  } finally {
    done()
  }
}

const ADVICE = 'To continue after its failure, give it the propagation "nested"'

function markRollbackOnly(tx: Transaction, what: string, cause: unknown): void {
  const details = { txid: tx.txid, reason: 'requested', retryable: mayRunAgain(cause), cause } as const
  const error = new TransactionAbortedError(`${what} (${toError(cause).message}). ${ADVICE}`, details)
  if (tx instanceof ActiveTransaction) NestedScopes.of(tx).object(error)
  else ambientTransaction()?.abortWith(error)
}
