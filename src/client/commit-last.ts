import type { Resource } from '../resources/index.ts'
import { ActiveTransaction } from './active-transaction.ts'
import type { Transaction } from './transaction.ts'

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
