import { withCauses } from '../base/index.ts'
import { escapeIn, isFromDatabase, isRetryable, sayRetryable } from '../databases/sql/index.ts'
import type { Branch } from './branches/branch.ts'
import { databasesIn } from './branches/branch.ts'
import { TransactionEndedError } from './errors.ts'

/**
 * Sets `retryable` on an error that a failed statement caused, even if an ORM or the application wrapped or replaced the database's error.
 */
export function markRetryable(thrown: unknown, branches: readonly Branch[]): void {
  // Only now, because within the callback a retry of the refused statement could never succeed.
  for (const error of withCauses(thrown)) {
    if (error instanceof TransactionEndedError && error.cause !== undefined)
      Reflect.set(error, 'retryable', mayRunAgain(error.cause))
  }
  const poisons = databasesIn(branches).flatMap(({ session }) => session?.poisonedBy ?? [])
  if (poisons.length > 0) sayRetryable(thrown, poisons.find(isRetryable))
  // The rollback of an ORM's nested transaction has healed the branch.
  else if (isFromDatabase(thrown)) sayRetryable(thrown)
}

/**
 * Whether the whole transaction may run again after it ended with `thrown`. The outermost error with a `retryable` decides, because
 * the code that threw it knew its causes. After an unknown outcome or an escape the answer is no: work may be committed.
 */
export function mayRunAgain(thrown: unknown): boolean {
  if (escapeIn(thrown) !== undefined) return false
  for (const error of withCauses(thrown)) {
    const { code, retryable } = error as { code?: unknown; retryable?: unknown }
    if (typeof code === 'string' && code.endsWith('OUTCOME_UNKNOWN')) return false
    if (typeof retryable === 'boolean') return retryable
  }
  return isRetryable(thrown)
}
