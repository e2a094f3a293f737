/** Serves the connections and sessions of applications. */
export { KV_LISTENER_LIMITS, KvBranchRegistry, type KvListenerLimits } from './kv-branch-registry.ts'
export { listenForKv } from './kv-listener.ts'
export { KvSession } from './kv-session.ts'
export { refusalOfVote } from './refusals.ts'
