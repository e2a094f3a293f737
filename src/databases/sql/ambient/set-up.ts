import { callSite } from '../call-sites.ts'

/** Concordat checks these once for a pool, and overrides them for its own statements: see `overridesFor`. */
const CHECKED = /autocommit|uncommitted/i

/**
 * Whether a statement that is made now sets up a new connection for all its users, so that its effect on the session must stay.
 *
 * The drivers' own hooks run before a branch begins. Kysely's runs on the connection that it took, where its statements look like any
 * others: only the stack tells them from a request's `SET ROLE`, which must not stay. If the hook goes unrecognized, the connection is
 * closed after the transaction, and the hook runs again on the next one.
 */
export function isConnectionSetUp(text: string | undefined): boolean {
  return text !== undefined && !CHECKED.test(text) && /\bonCreateConnection\b/.test(callSite().stack ?? '')
}
