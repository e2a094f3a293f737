/** `concordat/kv`: key-value stores in transactions. */
export { ConcordatError } from '../base/index.ts'
export {
  type KeyValueBranch,
  type KeyValueStore,
  type KvClientOptions,
  KvError,
  kv,
} from '../databases/kv/client/index.ts'
export type { KvValue } from '../databases/kv/constraints/index.ts'
export { KvInvalidError, type ScanOptions, type ScanResult } from '../databases/kv/index.ts'
