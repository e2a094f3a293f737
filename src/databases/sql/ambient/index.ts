/** Plain calls of a resource that run in the transaction around them. */

export { type AmbientTransaction, type Enlistable, inBranch } from './ambient-transaction.ts'
export {
  ambience,
  ambientTransaction,
  calledWithin,
  detached,
  outside,
  supervised,
  within,
} from './context.ts'
export { type NestedTransaction, openNested } from './nested-transaction.ts'
export { atPlace } from './place.ts'
export { PoolWatch, type RunStatement } from './pool-watch.ts'
export type { RawUse } from './raw-use.ts'
export { LENDABLE, type Lendable } from './statement-gate.ts'
export { TransactionTracker, track, trackerOf } from './transaction-tracker.ts'
