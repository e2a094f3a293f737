/** Plain calls of a resource that run in the transaction around them. */

export {
  ambience,
  ambientTransaction,
  calledWithin,
  detached,
  outside,
  supervised,
  within,
} from './context.ts'
export { LENDABLE, type Lendable } from './gate.ts'
export { type NestedTransaction, openNested } from './nested.ts'
export { atPlace } from './place.ts'
export { PoolWatch, type RunStatement } from './pool-watch.ts'
export type { RawUse } from './raw-use.ts'
export { type AmbientTransaction, type Enlistable, inBranch } from './transaction.ts'
export { TransactionTracker, track, trackerOf } from './transaction-tracker.ts'
