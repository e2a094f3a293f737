export { KvBranch, type ScanOptions, type ScanResult } from './branch.ts'
export { DiskStore } from './disk-store.ts'
export {
  KvBranchEndedError,
  KvBranchTooLargeError,
  KvClosedError,
  KvDeadlockError,
  KvInvalidError,
  KvLockTimeoutError,
  KvLogMalformedError,
  KvRulesChangedError,
  KvStoreFailedError,
  KvStoreMismatchError,
  KvTransactionEndedError,
} from './errors.ts'
export type { KvInDoubtBranch } from './in-doubt.ts'
export { KvParticipant } from './kv-participant.ts'
export { LmdbStore } from './lmdb-store.ts'
export { KV_ENGINE_LIMITS, type KvOptions } from './options.ts'
export type { KvStore, StoreChange } from './store.ts'
export type { KvAbortReason, KvSettled, KvVote } from './vote.ts'
