/** Limits and times of an instance. Times in milliseconds. */
export interface BranchManagerOptions {
  /** Limit of open branches; further calls are refused with PARTICIPANT_BUSY. */
  readonly openMax: number
  /** Limit of remembered ended branches, which answer repeated messages and refuse late calls. */
  readonly endedMax: number
  /** Limit of concurrent `prepare` handlers, and of concurrent `commit` and `abort` handlers. */
  readonly concurrency: number
  /**
   * How long after the deadline a branch without a vote waits until abort is presumed, because the commit request may
   * be late.
   */
  readonly joinedSlackMs: number
  /**
   * Upper limit for the time in a ticket, equal to the longest timeout of a transaction. Needed because any client that
   * reaches the service can write a ticket.
   */
  readonly ticketMaxMs: number
  /** Assumed timeout of a branch whose ticket was lost in a restart. */
  readonly joinedTimeoutMs: number
  /** Shortest and longest pause before a failed handler is called again. */
  readonly retryMinMs: number
  readonly retryMaxMs: number
  /** How often to scan a shared journal for branches that other instances left open for `foreignMs`. */
  readonly refreshMs: number
  readonly foreignMs: number
}

export const BRANCH_MANAGER_DEFAULTS: BranchManagerOptions = {
  openMax: 10_000,
  endedMax: 50_000,
  concurrency: 32,
  joinedSlackMs: 10_000,
  ticketMaxMs: 86_400_000,
  joinedTimeoutMs: 30_000,
  retryMinMs: 50,
  retryMaxMs: 5_000,
  refreshMs: 5_000,
  foreignMs: 10_000,
}
