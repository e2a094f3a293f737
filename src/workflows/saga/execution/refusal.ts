import { withCauses } from '../../../base/index.ts'
import { TransactionAbortedError } from '../../../client/index.ts'
import { databaseCodesOf } from '../../../databases/sql/index.ts'
import { Refused } from '../errors.ts'

/**
 * The error numbers of MySQL and MariaDB for constraint violations. PostgreSQL's are SQLSTATE class 23, but these servers report some with
 * HY000, such as a NOT NULL column that an insert omits (1364, or 1423 through a view).
 */
const CONSTRAINTS = new Set([
  1022, 1048, 1062, 1169, 1216, 1217, 1364, 1423, 1451, 1452, 1557, 1586, 1761, 1762, 3819, 4025,
])

/**
 * Classifies an error as permanent or transient. A refusal is a permanent failure: `Refused`, a constraint violation in
 * a database or a key-value store, or a service's vote to abort that is not retryable.
 *
 * @returns the reason for the refusal; undefined if the error is transient
 */
export function refusalMessageOf(thrown: unknown): string | undefined {
  for (const error of withCauses(thrown)) {
    if (error instanceof Refused || isVote(error)) return error.message
    if (isConstraint(error)) return messageOf(error)
  }
  return undefined
}

function isConstraint(error: object): boolean {
  // Prisma describes the driver's error in a plain object.
  if (!(error instanceof Error) && !('originalCode' in error)) return false
  const { code, errno } = databaseCodesOf(error)
  if (typeof errno === 'number' && CONSTRAINTS.has(errno)) return true
  return code === 'KV_CONSTRAINT' || (typeof code === 'string' && /^23\w{3}$/.test(code))
}

/** Prefers the database's original message, because Prisma's quotes the application's source code. */
function messageOf(error: { readonly originalMessage?: unknown; readonly message?: unknown }): string {
  return String(error.originalMessage ?? error.message)
}

/** An abort vote with a cause came from a database, and is classified by that cause instead. */
function isVote(error: object): error is TransactionAbortedError {
  return error instanceof TransactionAbortedError && error.reason === 'votedAbort' && error.cause === undefined
}
