/** `concordat/kv`: key-value stores in transactions. */
export {
  ConcordatError,
  KeyValueBranch,
  KeyValueStore,
  type KvClientOptions,
  KvError,
  KvInvalidError,
  type KvValue,
  kv,
  type OnePhaseEnd,
  type ScanOptions,
  type ScanResult,
} from '../databases/kv/client/index.ts'
