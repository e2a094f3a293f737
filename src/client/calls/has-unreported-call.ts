import { ActiveTransaction } from '../active-transaction.ts'
import type { Transaction } from '../transaction.ts'

/** For sagas: whether a call has succeeded without a report, so that another attempt could repeat a service's committed work. */
export function hasUnreportedCall(tx: Transaction | undefined): boolean {
  return tx instanceof ActiveTransaction && tx.calls?.hasUnreportedCall === true
}
