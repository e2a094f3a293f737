/** The client's defaults and bounds, in milliseconds. */
export const DEFAULTS = {
  /** The time for a whole transaction: work, votes and decision. */
  timeoutMs: 30_000,
  /** Bounds of every timeout: at most a day. */
  timeoutMsMin: 1,
  timeoutMsMax: 86_400_000,
  /** The shortest wait for a decision, even if less of `timeoutMs` is left. It is long enough for an election. */
  decisionTimeoutMs: 5_000,
  /** With services, a coordinator may collect votes until the deadline. The client waits this much longer for its answer. */
  answerSlackMs: 2_000,
  /** How long the other databases may go on with PREPARE once one has refused. */
  otherVotesMs: 100,
  /** How long `transaction()` waits for its branches to end. Afterwards they end in the background. */
  finishWaitMs: 5_000,
  /** How long a branch that only locked waits for the commits of the others, or for an unknown outcome. */
  guardWaitMs: 30_000,
  /** How long `close()` waits for running transactions before it aborts them, and again for unfinished branches. */
  closeTimeoutMs: 10_000,
  /** The waits between attempts grow from here … */
  backoffMinMs: 50,
  /** … to here. Each is shortened at random by up to a half. */
  backoffMaxMs: 5_000,
  /** The time for one `inquire` about an outcome. */
  outcomeTimeoutMs: 10_000,
} as const

/**
 * How long to wait after attempt number `attempt` (from 1). The wait doubles up to a maximum, with jitter, so that many clients don't retry
 * at the same time.
 *
 * @param random a number from 0 to below 1
 */
export function backoffMs(attempt: number, random: number): number {
  const full = Math.min(DEFAULTS.backoffMaxMs, DEFAULTS.backoffMinMs * 2 ** Math.min(attempt - 1, 16))
  return full * (1 - random / 2)
}
