import type { Evidence } from '../../databases/sql/index.ts'
import type { Decision, Knowledge, Settlement, TransactionView } from '../../protocol/index.ts'
import type { InDoubtBranch } from './in-doubt.ts'

/** How an override for a branch compares to the transaction's decision. */
export type ForceStanding =
  /** It follows the decision. An unknown transaction is aborted first. */
  | 'asDecided'
  /** It contradicts the decision and would leave the transaction half done. */
  | 'against'
  /** The decision may be in another log, or in a lost part of this one. */
  | 'noDecision'
  /** Votes are still missing, so no override is possible before the deadline. */
  | 'tooEarly'

/** The answer to `settle`, which changes nothing. */
export interface SettleAnswer {
  readonly cluster: string
  /** The coordinator that answers. */
  readonly node: number
  readonly txid: string
  readonly decision: Knowledge
  /** The decision may be in another log, or in a lost part of this one. */
  readonly guarded: boolean
  /** The decision is not known, but another branch has ended this way, according to a witness row or an override. */
  readonly siblingsEnded?: Decision | undefined
  /** The transaction in the log, with its votes and heuristic branches; null if the log does not have it. */
  readonly transaction: TransactionView | null
  /** Its prepared branches, with what they block. */
  readonly prepared: readonly InDoubtBranch[]
  /** How its other branches ended, where their databases are configured. */
  readonly ended: readonly EndedBranch[]
  /** Resources that could not be read, and why. They may hold more branches. */
  readonly unseen: readonly { readonly resource: string; readonly error: string }[]
  /** How each of the two possible overrides compares to the decision. */
  readonly forcing: Readonly<Record<Decision, ForceStanding>>
  /** Earlier overrides for it, oldest first. */
  readonly settlements: readonly Settlement[]
  /**
   * Only from a leader with an HTTP gateway: the transaction's timeline, if it was retained, and since when the leader
   * has recorded timelines.
   */
  readonly times?: TransactionTimesView | undefined
  readonly watchedSinceMs?: number | undefined
}

/** A branch that is no longer prepared. */
export interface EndedBranch {
  readonly branch: number
  readonly resource: string

  readonly evidence: Evidence
}

/** The result of an override for a branch. */
export interface ForceAnswer {
  readonly cluster: string
  readonly node: number
  readonly settlement: Settlement
  readonly decision: Knowledge
  /** Always empty. The command line of release 0.5.0 fails without it. */
  readonly unasked: readonly []
}

/** Overrides, oldest first. */
export interface SettlementsAnswer {
  readonly settlements: readonly Settlement[]
}

/** A transaction's timeline, as this leader observed it. Times are in ms after the commit request. */
export interface TransactionTimesView {
  /** When the commit was requested, in ms since 1970. */
  readonly requestedAtMs: number
  readonly decidedMs: number | undefined
  readonly branches: readonly {
    readonly branch: number
    readonly participant: string
    /** 0: its vote came with the request. */
    readonly votedMs: number | undefined
    /** When it acknowledged the decision. */
    readonly endedMs: number | undefined
  }[]
}
