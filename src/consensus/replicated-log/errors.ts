import { ConcordatError } from '../../base/index.ts'

/**
 * No leader accepted the command in time. It was not applied, and never will be, so it is safe to propose it again. For
 * a `readBarrier`: no leader confirmed it in time.
 */
export class LogUnavailableError extends ConcordatError {
  readonly code = 'LOG_UNAVAILABLE'
  override readonly retryable = true
}

/**
 * The command may have been applied, or may still be, but at most once. Check the state before you propose it again, or
 * give each command a unique id that `apply` remembers.
 */
export class LogOutcomeUnknownError extends ConcordatError {
  readonly code = 'LOG_OUTCOME_UNKNOWN'
}

/** This node accepts no more calls: it was closed, was removed, or has failed (`cause`). The call had no effect. */
export class LogStoppedError extends ConcordatError {
  readonly code = 'LOG_STOPPED'
}

/** The log cannot store this command and did nothing, or has applied it and cannot copy its result. */
export class LogValueError extends ConcordatError {
  readonly code = 'LOG_VALUE'
}

/** The state machine violated its contract, for example `apply` is asynchronous. */
export class StateMachineError extends ConcordatError {
  readonly code = 'STATE_MACHINE'
}

/** The nodes have applied the same commands, but their states differ. */
export class LogDivergedError extends ConcordatError {
  readonly code = 'LOG_DIVERGED'
  /** The entry of the log at which the states were compared. */
  readonly index: number
  /** The nodes that agree with each other, the largest group first. */
  readonly groups: readonly (readonly number[])[]

  constructor(index: number, groups: readonly (readonly number[])[]) {
    const states = groups.map((nodes) => `one on node ${nodes.join(' and ')}`).join(', ')
    super(
      `the nodes have different states at entry ${index}: ${states}. Check that apply is deterministic, that nothing else changes the state, that snapshot and restore cover all of it, and that all nodes run the same code; then replace the wrong nodes`,
    )
    this.index = index
    this.groups = groups
  }
}

/** The leader refused a change of the members, or a transfer of the leadership. `reason` is the code of its refusal. */
export class LogMembersError extends ConcordatError {
  readonly code = 'LOG_MEMBERS'
  override readonly retryable: boolean
  readonly reason: string

  constructor(reason: string, message: string, retryable: boolean) {
    super(message)
    this.reason = reason
    this.retryable = retryable
  }
}
