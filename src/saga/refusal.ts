import { withCauses } from '../base/index.ts'
import { TransactionAbortedError } from '../client/index.ts'
import { Refused } from './errors.ts'

/** MySQL's and MariaDB's numbers for a violated constraint. PostgreSQL's codes for it begin with 23. */
const CONSTRAINTS = new Set([1022, 1048, 1062, 1169, 1216, 1217, 1451, 1452, 1557, 1586, 1761, 1762, 3819, 4025])

/**
 * The reason, if an error is a "no" that no repetition changes: `Refused`, a violated constraint of a database or a key-value store, or a
 * service that voted abort.
 */
export function refusalOf(thrown: unknown): string | undefined {
  for (const error of withCauses(thrown)) {
    if (!(error instanceof Error)) break
    if (error instanceof Refused || isConstraint(error) || isVote(error)) return error.message
  }
  return undefined
}

function isConstraint(error: Error): boolean {
  const { code, errno } = error as { readonly code?: unknown; readonly errno?: unknown }
  if (typeof errno === 'number' && CONSTRAINTS.has(errno)) return true
  return code === 'KV_CONSTRAINT' || (typeof code === 'string' && /^23\w{3}$/.test(code))
}

/** With a cause, the vote was that of a database, and its error tells. */
function isVote(error: Error): boolean {
  return error instanceof TransactionAbortedError && error.reason === 'votedAbort' && error.cause === undefined
}
