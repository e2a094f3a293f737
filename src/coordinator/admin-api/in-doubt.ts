import type { Gid, Txid } from '../../base/index.ts'
import type { Blocked, BranchInDoubt, InDoubtReport, ResourceKind } from '../../databases/sql/index.ts'
import type { Knowledge, Settlement, TransactionView } from '../../protocol/index.ts'
import { describeSiblings, type Sibling } from '../../protocol/index.ts'
import type { Guard } from '../ledger/index.ts'

/** The answer to `in-doubt`: every branch in doubt in databases, services and key-value stores. */
export interface InDoubtAnswer {
  readonly cluster: string
  /** The coordinator that answers. */
  readonly node: number
  /**
   * Decisions are current: read after a linearizable barrier, which came after reading all places. False: this
   * coordinator could not reach a majority. Then `committed` and `aborted` are still final; the other states may be out
   * of date.
   */
  readonly current: boolean
  readonly guard: Guard | null
  /** The oldest first. */
  readonly branches: readonly InDoubtBranch[]
  /** The number of branches found; `branches` may list fewer. */
  readonly branchCount: number
  readonly resources: readonly InDoubtResource[]
  /** What operators have not acknowledged yet. Undefined from coordinators before 0.2.0. */
  readonly attention?: {
    /** Transactions with a branch that ended otherwise than decided, or in an unknown way. */
    readonly transactions: readonly TransactionView[]
    /**
     * Branches forced by hand against the decision or without one, and orders without a result. Without their
     * `evidence`.
     */
    readonly settlements: readonly Settlement[]
  }
}

/** One prepared branch. */
export interface InDoubtBranch extends Blocked {
  readonly gid: Gid
  readonly txid: Txid
  readonly branch: number
  readonly resource: string
  /** The time since PREPARE, or an upper bound of it; see `ageIsBound`. */
  readonly ageMs: number
  /** The database stores no prepare time (XA), so `ageMs` is the transaction's age by its client's clock. */
  readonly ageIsBound: boolean
  /** The transaction's decision, as far as this coordinator knows it. */
  readonly decision: Knowledge
  /** The decision may be in another log or in a lost part of this one, so only an operator may end the branch. */
  readonly guarded: boolean
  /** Its transaction was not begun against this log. `gid` names its cluster, which may be another one. */
  readonly orphan?: true
  /** For a guarded branch: the branches of its transaction whose witness rows prove that they committed. */
  readonly committedSiblings?: readonly Sibling[]
  /** The databases whose witness rows could not be read for that. */
  readonly unreadWitnesses?: readonly string[]
  /** False: a service has work for this branch, but has not voted, so the branch can only be rolled back. */
  readonly isPromised?: boolean
  readonly owner: string | undefined
  readonly vacuum: BranchInDoubt['vacuum']
  /** In a key-value store: its locks, and the number of transactions that wait for them. */
  readonly holds?: BranchInDoubt['holds']
  /** Which side can end the branch. Only the participant itself can end a participant's branch. */
  readonly endedBy: 'coordinators' | 'participant'
  /**
   * False if it is known only from the log, because its place could not be read or does not list it. What it blocks is
   * unknown.
   */
  readonly isListed: boolean
}

/** What is known of the other branches of a guarded branch's transaction, as a sentence. @param all the branches that were found */
export function describeSiblingsOf(
  { gid, txid, committedSiblings, unreadWitnesses = [] }: InDoubtBranch,
  all: readonly InDoubtBranch[],
): string {
  const prepared = all.filter((each) => each.txid === txid && each.gid !== gid)
  return describeSiblings(prepared, committedSiblings && { committed: committedSiblings, unread: unreadWitnesses })
}

/** One place where branches may be in doubt. */
export interface InDoubtResource {
  readonly name: string
  /**
   * `service`: has a URL; `participant`: connects to the coordinators; `unconfigured`: a database missing in
   * `resources`.
   */
  readonly kind: ResourceKind | 'service' | 'participant' | 'unconfigured'
  /** Prepared branches of this cluster, and orphans of others. */
  readonly inDoubt: number
  readonly slots: InDoubtReport['slots']
  readonly foreign: InDoubtReport['foreign']
  /** What prepared branches block, where the database does not say which branch it is. */
  readonly unattributed: Blocked
  readonly notes: readonly string[]
  /** Why it could not be read. Then only its branches from the coordinators’ log are listed. */
  readonly error: string | undefined
  /** The error of the resolver's last scan. Only the leader's resolver runs. */
  readonly resolverError: string | undefined
}
