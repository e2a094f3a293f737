import { withCauses } from '../../base/index.ts'
import { TransactionAbortedError } from '../../client/index.ts'
import { databaseCodesOf } from '../../databases/sql/index.ts'
import { Refused } from './errors.ts'

/** MySQL's and MariaDB's numbers for a violated constraint. PostgreSQL's codes for it begin with 23. */
const CONSTRAINTS = new Set([1022, 1048, 1062, 1169, 1216, 1217, 1451, 1452, 1557, 1586, 1761, 1762, 3819, 4025])

/**
 * The reason, if an error is a "no" that no repetition changes: `Refused`, a violated constraint of a database or a key-value store, or a
 * service that voted abort.
 */
export function refusalOf(thrown: unknown): string | undefined {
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

/** The database's own words. Prisma's message quotes the application's source code. */
function messageOf(error: { readonly originalMessage?: unknown; readonly message?: unknown }): string {
  return String(error.originalMessage ?? error.message)
}

/** With a cause, the vote was that of a database, and its error tells. */
function isVote(error: object): error is TransactionAbortedError {
  return error instanceof TransactionAbortedError && error.reason === 'votedAbort' && error.cause === undefined
}
