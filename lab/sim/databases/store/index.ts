/** The rows, locks and transactions of simulated databases. */
export { LockError, type LockPolicy, Locks } from './locks.ts'
export { Store } from './store.ts'
export type { Row, StoreTransaction } from './table.ts'
