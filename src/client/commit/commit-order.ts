import type { Resource } from '../../databases/sql/index.ts'
import { ActiveTransaction } from '../active-transaction.ts'
import { hasEnded } from '../branches/branch.ts'
import type { Transaction } from '../transaction.ts'

// Phase two is not atomic: a row may be visible in one database while another branch is still prepared. Sagas and the outbox start work
// when they see such a row. They record the txid beside it (`beforePrepare`), and wait until `uncommitted` names no participant.

/**
 * For messages: lets `resource` commit after all other databases of the transaction, and then calls `listener`. If the application dies
 * between decision and commit, the coordinators end the branches in any order. A service that has joined does not learn of the commit.
 */
export function commitLast(tx: Transaction, resource: Resource<unknown>, listener: () => void): void {
  if (tx instanceof ActiveTransaction) tx.commitLast(resource, listener)
}

/** For messages: whether a service joined `tx`. Its part ends with its answer, and not with a callback. */
export function isJoined(tx: Transaction): boolean {
  return tx instanceof ActiveTransaction && tx.isJoined
}

/**
 * Runs `hook` between the callback's end and PREPARE, if the transaction has a branch besides that of `resource`. The hook may use a session
 * that was enlisted before. A service that joined the transaction doesn't know the other branches, so there it runs at once.
 * Without a fleet it does not run there: the service has no one to ask, and relies on its caller to commit such a branch last.
 */
export async function beforePrepare(
  tx: Transaction,
  resource: Resource<unknown>,
  hook: () => Promise<void>,
): Promise<void> {
  if (tx instanceof ActiveTransaction && tx.isJoinedWithoutFleet) return
  if (!(tx instanceof ActiveTransaction) || tx.isJoined) return hook()
  await tx.enlist(resource)
  tx.prepareHooks.push(hook)
}

/** Whether this process has seen every branch of a committed transaction commit. Otherwise ask `uncommitted`. */
export function hasCommittedEverywhere(tx: Transaction): boolean {
  return tx instanceof ActiveTransaction && tx.branches.every(hasEnded)
}

/** For sagas: whether a call has succeeded without a report, so that another attempt could repeat a service's committed work. */
export function hasUnreportedCall(tx: Transaction | undefined): boolean {
  return tx instanceof ActiveTransaction && tx.calls?.hasUnreportedCall === true
}
