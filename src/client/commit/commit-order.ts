import { type ClusterId, parseTxid } from '../../base/index.ts'
import type { Resource } from '../../databases/sql/index.ts'
import { ActiveTransaction } from '../active-transaction.ts'
import { hasEnded } from '../branches/branch.ts'
import type { Concordat } from '../concordat.ts'
import type { Transaction } from '../transaction.ts'

// Phase two is not atomic: a row may be visible in one database while another branch is still prepared. Sagas and the outbox start work
// when they see such a row. They record the txid beside it (`beforePrepare`), and wait until `uncommitted` names no participant.

/**
 * For messages: lets `resource` commit after all other databases of the transaction, and then calls `listener`. If the application dies
 * between decision and commit, the coordinators end the branches in any order. In a service that joined a transaction it does nothing.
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
 */
export async function beforePrepare(
  tx: Transaction,
  resource: Resource<unknown>,
  hook: () => Promise<void>,
): Promise<void> {
  if (!(tx instanceof ActiveTransaction) || tx.isJoined) return hook()
  await tx.enlist(resource)
  tx.prepareHooks.push(hook)
}

/** Whether this process has seen every branch of a committed transaction commit. Otherwise ask `uncommitted`. */
export function hasCommittedEverywhere(tx: Transaction): boolean {
  return tx instanceof ActiveTransaction && tx.branches.every(hasEnded)
}

/**
 * The participants in which a committed transaction has not been committed yet.
 *
 * @param databases searched for prepared branches, with those of an embedded coordinator, if the coordinators can't tell
 * @param onSearch called before that search, except with a deciding database, whose `resources` are complete
 * @throws CoordinatorUnavailableError, ResourceUnavailableError
 */
export async function uncommitted(
  concordat: Concordat,
  txid: string,
  databases: readonly Resource<unknown>[] = [],
  onSearch?: () => void,
): Promise<readonly string[]> {
  return concordat.uncommitted(parseTxid(txid), databases, onSearch)
}

/** The id of the cluster that decides the transactions of `concordat`. @throws CoordinatorUnavailableError */
export function clusterOf(concordat: Concordat): Promise<ClusterId> {
  return concordat.cluster()
}
