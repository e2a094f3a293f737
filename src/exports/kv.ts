/** `concordat/kv`: key-value stores in transactions. */
export { ConcordatError } from '../base/index.ts'
export {
  KeyValueBranch,
  KeyValueStore,
  type KvClientOptions,
  KvError,
  kv,
} from '../databases/kv/client/index.ts'
export type { KvValue } from '../databases/kv/constraints/index.ts'
export { KvInvalidError, type ScanOptions, type ScanResult } from '../databases/kv/index.ts'

// Deprecated: internals that earlier releases exported by accident. They stay because programs may import them.

export type {
  /** @deprecated internal to `Concordat` */
  OnePhaseEnd,
} from '../databases/kv/client/index.ts'
