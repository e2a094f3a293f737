import { ConcordatError } from '../../base/index.ts'

/**
 * No leader took the command in time. It was not applied, and never will be: propose it again whenever you like. For a
 * `readBarrier`: no leader confirmed it in time.
 */
export class LogUnavailableError extends ConcordatError {
  readonly code = 'LOG_UNAVAILABLE'
  override readonly retryable = true
}

/**
 * The command may have been applied, or may still be, but at most once. Look at the state before you propose it again,
 * or give each command an id of its own that `apply` remembers.
 */
export class LogOutcomeUnknownError extends ConcordatError {
  readonly code = 'LOG_OUTCOME_UNKNOWN'
}

/** This node takes no more calls: it was closed, removed from the members, or has failed (`cause`). Nothing was done. */
export class LogStoppedError extends ConcordatError {
  readonly code = 'LOG_STOPPED'
}

/** The log cannot store this command. Nothing was done. */
export class LogValueError extends ConcordatError {
  readonly code = 'LOG_VALUE'
}

/** The state machine broke a rule, for example `apply` is asynchronous. */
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
