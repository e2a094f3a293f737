import type { NetworkConditions } from '../network/conditions.ts'

/**
 * A coordinator's number, `leader` for the current leader, `database:2`, `application:1` or `participant:3`. In an
 * ambush also `subject`, the node at which the moment happens, and `bystander`, the node to which it sends a message.
 * If there is no such message, the bystander is another running coordinator, the same one for all faults of that
 * moment.
 */
export type FaultTarget = number | string

/** A decisive moment of a coordinator, at which faults are most likely to reveal a mistake. */
export type Moment =
  /** It becomes leader. */
  | 'elected'
  /** As leader, it appends a configuration. */
  | 'change'
  /** As leader, it applies a joint configuration. */
  | 'joint'
  /** As leader, it applies a configuration in which it has no vote. */
  | 'removed'
  /** It grants its vote. */
  | 'vote'
  /** It starts in doubt. */
  | 'doubt'
  /** It sends a part of a snapshot. */
  | 'chunk'
  /** It replaces its state by a leader's snapshot. */
  | 'install'

/** From the fault's `atMs` on, waits for the nth such moment. The fault happens `afterMs` later. */
export interface Ambush {
  readonly moment: Moment
  readonly nth: number
  readonly afterMs: number
}

/** One kind of fault. Each undoes its own effect, so leaving out one fault does not change the others. */
export type FaultAction =
  | {
      readonly kind: 'crash'
      readonly target: FaultTarget
      readonly death: 'killed' | 'power'
      readonly downMs: number
    }
  /** The power fails for all coordinators at once. */
  | { readonly kind: 'blackout'; readonly downMs: number }
  /** The process dies at its nth use of a seam from now on. */
  | {
      readonly kind: 'crashAt'
      readonly target: FaultTarget
      readonly seam: 'task' | 'timer' | 'later' | 'send' | 'disk' | 'any'
      readonly uses: number
      readonly death: 'killed' | 'power'
      readonly downMs: number
    }
  /** SIGTERM, and a start after the process has ended. */
  | { readonly kind: 'restart'; readonly target: FaultTarget; readonly downMs: number }
  /** SIGSTOP. */
  | { readonly kind: 'pause'; readonly target: FaultTarget; readonly forMs: number }
  /**
   * Blocks all messages between one side and the others. With `oneWay`, messages to that side still arrive. With
   * `reachable`, applications and databases reach both sides.
   */
  | {
      readonly kind: 'partition'
      readonly side: readonly FaultTarget[]
      readonly oneWay: boolean
      readonly reachable: boolean
      readonly forMs: number
    }
  /**
   * Splits the coordinators into a majority of the new voters and a majority of the old ones, if a joint change allows
   * both.
   */
  | { readonly kind: 'splitJoint'; readonly forMs: number }
  /** Blocks one direction between two processes. */
  | { readonly kind: 'cut'; readonly from: FaultTarget; readonly to: FaultTarget; readonly forMs: number }
  | { readonly kind: 'reset'; readonly a: FaultTarget; readonly b: FaultTarget }
  /** A middlebox forgets the connections from one process to the other, so they are half-open. */
  | { readonly kind: 'swallow'; readonly from: FaultTarget; readonly to: FaultTarget }
  | { readonly kind: 'network'; readonly conditions: Partial<NetworkConditions>; readonly forMs: number }
  | { readonly kind: 'slowDisk'; readonly target: FaultTarget; readonly latencyMs: number; readonly forMs: number }
  /** Disk operations fail with EIO. */
  | {
      readonly kind: 'badDisk'
      readonly target: FaultTarget
      readonly writeError: number
      readonly readError: number
      readonly forMs: number
    }
  | { readonly kind: 'fullDisk'; readonly target: FaultTarget; readonly roomBytes: number; readonly forMs: number }
  /** Durable bits change. */
  | { readonly kind: 'bitFlip'; readonly target: FaultTarget; readonly bits: number; readonly seed: number }
  /** The next durable write goes this many bytes before its place. */
  | { readonly kind: 'misdirect'; readonly target: FaultTarget; readonly byBytes: number }
  /** Callers read at random coordinators, on average every `everyMs`, without waiting for the answers. */
  | { readonly kind: 'reads'; readonly everyMs: number; readonly forMs: number }
  /** An operator transfers the leadership. */
  | { readonly kind: 'transfer'; readonly to: number | undefined }
  /**
   * An operator adds a machine and makes it a voter once it has caught up, with repeated attempts; or forces the
   * change.
   */
  | { readonly kind: 'addMember'; readonly forced: boolean; readonly forMs: number }
  /** An operator removes a member for good. */
  | { readonly kind: 'removeMember'; readonly target: FaultTarget; readonly forMs: number }
  /** An operator turns a voter into a learner, or a learner into a voter; or forces the change. */
  | {
      readonly kind: 'demote' | 'promote'
      readonly target: FaultTarget
      readonly forced?: boolean
      readonly forMs: number
    }
  /** A machine is lost with its disk, and an operator replaces it. */
  | { readonly kind: 'replaceMember'; readonly target: FaultTarget; readonly forMs: number }
  /** An operator replaces a healthy machine. */
  | { readonly kind: 'swapMember'; readonly target: FaultTarget; readonly forMs: number }
  | { readonly kind: 'wallJump'; readonly target: FaultTarget; readonly byMs: number }
  /** A fleet loses all its directories and restarts; or another one with the same name starts beside it. */
  | { readonly kind: 'wipe' | 'twin' }
  /**
   * The directories of a fleet are copied, and started after `startMs`: as they are, or recovered with a guard, which an
   * operator lifts after `liftMs`. With `replaces`, the original is lost at that moment.
   */
  | {
      readonly kind: 'copy'
      readonly guarded: boolean
      readonly replaces: boolean
      readonly startMs: number
      readonly liftMs: number | undefined
    }
  /** An application gets no answers for `blindMs`, and then its addresses lead to the fault's log. */
  | { readonly kind: 'move'; readonly application: number; readonly blindMs: number }

/** The fault action of one kind. */
export type ActionOf<Kind extends FaultAction['kind']> = Extract<FaultAction, { kind: Kind }>

export interface Fault {
  /** Does not change when other faults are left out. */
  readonly id: number
  readonly atMs: number
  readonly ambush?: Ambush | undefined
  /** In a run with several logs, the one that it hits (`LogSet.at`). */
  readonly log?: number
  readonly action: FaultAction
}
