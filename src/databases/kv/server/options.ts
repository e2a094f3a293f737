/** Limits of a key-value store's port. */
export interface KvListenerLimits {
  /** Open branches. Default 10,000. */
  readonly branchesMax: number
  /** Unanswered begins and statements of one connection. Messages that end a transaction don't count. Default 1,000. */
  readonly callsMax: number
  /** Bytes of all unanswered begins and statements. Default 64 MiB. */
  readonly callBytesMax: number
  /** How long after its deadline a branch without PREPARE is rolled back, in ms. Default 10,000. */
  readonly slackMs: number
}

export const KV_LISTENER_LIMITS: KvListenerLimits = {
  branchesMax: 10_000,
  callsMax: 1_000,
  callBytesMax: 64 * 1024 * 1024,
  slackMs: 10_000,
}
