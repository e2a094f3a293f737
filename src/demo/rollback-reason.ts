import { ConcordatError } from '../base/index.ts'
import { TransactionAbortedError, type TransactionAbortReason } from '../client/index.ts'

const TOO_LATE = 'the booking ran out of time'
const NO_COORDINATOR = 'no coordinator answered'
const DEADLOCK = 'bookings waited for each other in a deadlock'

const BY_REASON: Readonly<Record<TransactionAbortReason, string>> = {
  votedAbort: 'a company voted to abort',
  deadline: TOO_LATE,
  requested: 'the application asked for it',
  presumed: 'a company asked for the outcome before the commit request arrived',
  unreachable: 'a company was unavailable for its vote',
  cancelled: 'the application cancelled the booking',
  refused: 'the coordinators refused the commit request',
  unavailable: NO_COORDINATOR,
  notAwaited: 'the application did not wait for one of its calls',
  deadlock: DEADLOCK,
  callFailed: 'a call to a service failed',
  closed: 'the application was closing',
}

/** The errors that kills and load cause. */
const BY_CODE: Readonly<Record<string, string>> = {
  COORDINATOR_UNAVAILABLE: NO_COORDINATOR,
  TXN_ENDED: TOO_LATE,
  RESOURCE_UNAVAILABLE: 'a database could not be reached',
  RESOURCE_EXHAUSTED: 'a database had no room for another prepared branch',
  BRANCH_ABORTED: 'a database rolled back its branch',
  KV_UNAVAILABLE: 'the key-value store could not be reached',
  KV_BRANCH_LOST: 'the key-value store lost its branch before the vote',
  KV_BUSY: 'the key-value store was too busy',
  KV_DEADLOCK: DEADLOCK,
  KV_LOCK_TIMEOUT: 'an account stayed locked for too long',
}

/**
 * Why a booking was rolled back, for the report. The string omits the txid, so that equal reasons are counted together.
 */
export function rollbackReason(error: unknown): string {
  if (error instanceof TransactionAbortedError) return BY_REASON[error.reason]
  if (error instanceof ConcordatError) return BY_CODE[error.code] ?? `an unexpected error (${error.code})`
  if (!(error instanceof Error)) return String(error)
  // `fetch` gives every failure the same message; the cause has the reason.
  const { cause } = error as { readonly cause?: { readonly code?: unknown } }
  return typeof cause?.code === 'string' ? 'a service could not be reached' : error.message
}
