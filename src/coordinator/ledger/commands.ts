import type { BranchId, Txid } from '../../base/index.ts'
import type { AbortReason, BranchRecord, Claim, Decision, Outcome } from '../../protocol/transaction.ts'

/** The coordinator's log records: the only way to change the ledger. */
export type LedgerCommand =
  /** The coordinator began to ask for votes. */
  | {
      readonly kind: 'prepared'
      readonly txid: Txid
      readonly timeoutMs: number
      readonly branches: readonly BranchRecord[]
    }
  /** The decision to commit. `branches` is undefined when `prepared` named them already. */
  | { readonly kind: 'commit'; readonly txid: Txid; readonly branches: readonly BranchRecord[] | undefined }
  /** The decision to abort. `branches` are those that must be notified; empty when none is known. */
  | {
      readonly kind: 'aborted'
      readonly txid: Txid
      readonly reason: AbortReason
      /** The participant that caused it, when one did. */
      readonly participant: string | undefined
      readonly branches: readonly BranchRecord[]
    }
  /** Every branch has acknowledged. One record for many transactions. */
  | { readonly kind: 'completed'; readonly txids: readonly Txid[] }
  /** A branch ended against the decision, or in an unknown way (`none`). Kept until an operator has seen it. */
  | {
      readonly kind: 'heuristic'
      readonly txid: Txid
      readonly branch: BranchId
      readonly found: 'committed' | 'aborted' | 'none'
    }
  /**
   * Finished transactions whose txid was made earlier may be forgotten; from now on a commit for an older unknown txid
   * is refused.
   */
  | { readonly kind: 'watermark'; readonly beforeMs: number }
  /**
   * A part of the log is lost (a backup was restored, or a majority was lost). Txids that were made before `beforeMs`
   * and that this log does not know may have been decided, so nothing more is decided about them. 0 lifts the guard.
   */
  | { readonly kind: 'guard'; readonly beforeMs: number; readonly reason: string }
  /** An override: an operator settles a branch, whatever the decision is. Written before it is executed. */
  | {
      readonly kind: 'settle'
      readonly txid: Txid
      readonly branch: BranchId
      readonly action: Decision
      readonly by: string
      readonly reason: string
      readonly evidence: string
      readonly atMs: number
    }
  /** How the branch of the latest override ended. */
  | {
      readonly kind: 'settled'
      readonly txid: Txid
      readonly branch: BranchId
      readonly found: 'committed' | 'aborted' | 'none'
    }
  /** An operator has seen that a branch did not end as decided; it is no longer reported. */
  | {
      readonly kind: 'acknowledged'
      readonly txid: Txid
      readonly by: string
      readonly reason: string
      readonly atMs: number
    }
  /** From now on this log decides only its own transactions (P9). Written once, when every coordinator can read it. */
  | ({ readonly kind: 'identity' } & LogIdentity)
  /** An issuer announces txids that it is going to commit through this log. */
  | ({ readonly kind: 'claim' } & Claim)

/** What distinguishes a log from others with the same cluster name. Times are in milliseconds since 1970. */
export interface LogIdentity {
  /** Sixteen random hex digits. */
  readonly logId: string
  /**
   * Txids without an issuer that were made earlier belong to another log. 0 for a log that an earlier release created.
   */
  readonly createdMs: number
  /** Txids that were made earlier need no claim, because an earlier release could not record it. 0 for a new log. */
  readonly unclaimedBeforeMs: number
}

/** The command of one kind. */
export type CommandOf<Kind extends LedgerCommand['kind']> = Extract<LedgerCommand, { kind: Kind }>

/**
 * What an applied record requires of the leader. Followers ignore effects; a new leader recomputes them with `pending`.
 */
export type LedgerEffect =
  /** Ask these branches for their votes. */
  | {
      readonly kind: 'askVotes'
      readonly txid: Txid
      readonly timeoutMs: number
      readonly branches: readonly BranchRecord[]
    }
  /**
   * The decision: answer the caller, and send it to these branches until each acknowledges. Occurs once for each
   * transaction.
   */
  | {
      readonly kind: 'decided'
      readonly txid: Txid
      readonly outcome: Outcome
      readonly branches: readonly BranchRecord[]
    }
  /** The record came too late or twice. The transaction keeps this outcome; answer the caller with it. */
  | { readonly kind: 'alreadyDecided'; readonly txid: Txid; readonly outcome: Outcome }
  /** The record was refused; nothing changed. */
  | { readonly kind: 'refused'; readonly txid: Txid; readonly reason: RefusalReason }
  /** Every branch has acknowledged, so nothing remains to be done. */
  | { readonly kind: 'completed'; readonly txid: Txid }
  /** The log has an identity, so claims can be recorded. */
  | { readonly kind: 'identified' }
  /** The claim is durable: confirm it to its issuer. */
  | { readonly kind: 'claimed'; readonly claim: Claim }

export type RefusalReason =
  /** The txid was made before the watermark, so whether it was aborted may be forgotten. */
  | 'olderThanWatermark'
  /** This txid is known with other branches. */
  | 'otherBranches'
  /** A decision to commit named no branches and no `prepared` did. */
  | 'noBranches'
  /** A lost part of the log may contain its decision. */
  | 'guarded'

/** Txids that were made in this span (milliseconds since 1970) are guarded unless their decision is known. */
export interface Guard {
  readonly fromMs: number
  readonly beforeMs: number
}
