/** `concordat/kv`: the client of key-value stores. */
export { KvError } from './errors.ts'
export { KeyValueBranch } from './key-value-branch.ts'
export { KeyValueStore, type OnePhaseEnd } from './key-value-store.ts'
export { type KvClientOptions, kv } from './kv.ts'
