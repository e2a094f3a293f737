/** Options of a coordinator. Times are in milliseconds of its clock. */
export interface CoordinatorOptions {
  /**
   * The maximum number of requests and vote rounds without a decision. Beyond it new ones are refused with OVERLOADED.
   */
  readonly openMax: number
  /**
   * The maximum number of decided transactions with unacknowledged branches. Beyond it new commits are refused with
   * OVERLOADED.
   */
  readonly undeliveredMax: number
  /** The maximum number of records in one log entry. */
  readonly batchCommandsMax: number
  /** The maximum size of one log entry in estimated bytes. A larger record is written alone. */
  readonly batchBytesMax: number
  /** How soon a log that had no room is tried again. It is also tried whenever it applies an entry. */
  readonly backPressureRetryMs: number
  /** How soon a log with a full disk is tried again for decisions. */
  readonly diskFullRetryMs: number
  /** Requests that the log has not accepted after this time are refused with OVERLOADED. */
  readonly backPressureMaxMs: number
  /** The longest time for collecting votes that a request may ask for. */
  readonly timeoutMaxMs: number
  /** The first and the longest wait before a PREPARE or decision is sent again. Half of each wait is random. */
  readonly resendMinMs: number
  readonly resendMaxMs: number
  /** How long acknowledged transactions may wait to share a `completed` record, and how many can share one. */
  readonly completedDelayMs: number
  readonly completedBatchMax: number
  /** How often the leader proposes a watermark. */
  readonly watermarkPeriodMs: number
  /** How long finished transactions are remembered, and how many. */
  readonly keepMs: number
  readonly keepCount: number
  /** The minimal distance between the watermark and the clock. A commit for a txid of this age is still accepted. */
  readonly fenceMs: number
  /** A commit whose txid is this far ahead of the leader's clock is refused with TXN_TOO_NEW. */
  readonly aheadMaxMs: number
  /**
   * How long txids still need no claim when an existing log gets its identity. 0 if no client can have used the log
   * without claims.
   */
  readonly unclaimedMs: number
}

/** The default options. */
export const COORDINATOR_DEFAULTS: CoordinatorOptions = {
  openMax: 100_000,
  undeliveredMax: 1_000_000,
  batchCommandsMax: 1_024,
  batchBytesMax: 256 * 1_024,
  backPressureRetryMs: 2,
  diskFullRetryMs: 250,
  backPressureMaxMs: 1_000,
  timeoutMaxMs: 3_600_000,
  resendMinMs: 50,
  resendMaxMs: 5_000,
  completedDelayMs: 100,
  completedBatchMax: 1_000,
  watermarkPeriodMs: 5_000,
  keepMs: 3_600_000,
  keepCount: 100_000,
  // Twice the default transaction timeout of 30 s.
  fenceMs: 60_000,
  aheadMaxMs: 3_600_000,
  // The ledger knows the time of its last transaction only within 8 s. The rest covers a client whose clock is somewhat
  // ahead.
  unclaimedMs: 20_000,
}
