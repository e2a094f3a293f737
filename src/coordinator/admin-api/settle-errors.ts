import { ConcordatError } from '../../base/index.ts'

/** Votes are still missing; the transaction is decided at its deadline at the latest. Nothing was changed. */
export class SettleTooEarlyError extends ConcordatError {
  readonly code = 'SETTLE_TOO_EARLY'
  override readonly retryable = true
}

/** The override contradicts the decision, and the operator did not allow that. Nothing was changed. */
export class SettleAgainstDecisionError extends ConcordatError {
  readonly code = 'SETTLE_AGAINST_DECISION'
}

/**
 * The decision may be in a lost part of the log, and the operator did not allow an override without it. Nothing was
 * changed.
 */
export class SettleNoDecisionError extends ConcordatError {
  readonly code = 'SETTLE_NO_DECISION'
}

/** The branch is not prepared in any configured database. Nothing was changed. */
export class SettleNotPreparedError extends ConcordatError {
  readonly code = 'SETTLE_NOT_PREPARED'
}

/** A database could not be read, so it may still have the branch. Nothing was changed. */
export class SettleUnseenError extends ConcordatError {
  readonly code = 'SETTLE_UNSEEN'
  override readonly retryable = true
}

/** The session that prepared the branch is still connected. The override is in the log; the branch was not changed. */
export class SettleBusyError extends ConcordatError {
  readonly code = 'SETTLE_BUSY'
  override readonly retryable = true
}

/** The database did not confirm the override, which is in the log. The branch may or may not have ended. */
export class SettleUnfinishedError extends ConcordatError {
  readonly code = 'SETTLE_UNFINISHED'
  override readonly retryable = true
}

/** The leadership was lost, so the record may or may not be in the log. */
export class SettleNotRecordedError extends ConcordatError {
  readonly code = 'SETTLE_NOT_RECORDED'
  override readonly retryable = true
}

/** The transaction has nothing to acknowledge. Nothing was changed. */
export class NothingToAcknowledgeError extends ConcordatError {
  readonly code = 'NOTHING_TO_ACKNOWLEDGE'
}
