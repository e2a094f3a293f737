import { type Gid, isExecution, type Txid } from '../../base/index.ts'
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
   * True if the decisions are current: they were read after a read barrier, which followed the listing of the branches.
   * False if this coordinator could not reach a majority. Then `committed` and `aborted` are still final, but the other
   * states may be stale.
   */
  readonly current: boolean
  readonly guard: Guard | null
  /** The oldest first. */
  readonly branches: readonly InDoubtBranch[]
  /** The number of branches found; `branches` may list fewer. */
  readonly branchCount: number
  readonly resources: readonly InDoubtResource[]
  /** What operators have not acknowledged yet. */
  readonly attention: {
    /** Transactions with a heuristic branch: it ended against the decision, or its outcome is unknown. */
    readonly transactions: readonly TransactionView[]
    /** Overrides against the decision, without a decision, or without a result. Their `evidence` is omitted. */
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
  /** The databases whose witness rows could not be read for `committedSiblings`. */
  readonly unreadWitnesses?: readonly string[]
  /** False: a service has work for this branch, but has not voted, so the branch can only be rolled back. */
  readonly isPromised?: boolean
  /** A joined call prepared it, and its transaction committed without it. It can only be rolled back, so `decision` is `aborted`. */
  readonly isStray?: true
  readonly owner: string | undefined
  readonly vacuum: BranchInDoubt['vacuum']
  /** In a key-value store: its locks, and the number of transactions that wait for them. */
  readonly holds?: BranchInDoubt['holds']
  /** Which side can end the branch. Only the participant itself can end a participant's branch. */
  readonly endedBy: 'coordinators' | 'participant'
  /**
   * False if the branch is known only from the log, because its resource could not be read or does not list it. Then it
   * is unknown what the branch blocks.
   */
  readonly isListed: boolean
}

/**
 * Describes the other branches of a guarded branch's transaction in a sentence.
 *
 * @param all the branches that were found
 */
export function describeSiblingsOf(
  { gid, txid, branch, committedSiblings, unreadWitnesses = [] }: InDoubtBranch,
  all: readonly InDoubtBranch[],
): string {
  const prepared = all.filter((each) => each.txid === txid && each.gid !== gid)
  const siblings = describeSiblings(
    prepared,
    committedSiblings && { committed: committedSiblings, unread: unreadWitnesses },
  )
  return [branch, ...prepared.map((each) => each.branch)].some(isExecution) ? `${siblings} ${MAY_BE_STRAY}` : siblings
}

const MAY_BE_STRAY =
  'Branches from 64 on belong to joined calls, which a commit may have left out. It includes at most one of those that are equal modulo 64.'

/** A database or participant that may have branches in doubt. */
export interface InDoubtResource {
  readonly name: string
  /**
   * `service`: has a URL; `participant`: connects to the coordinators; `unconfigured`: a database missing in
   * `resources`.
   */
  readonly kind: ResourceKind | 'mongodb' | 'service' | 'participant' | 'unconfigured'
  /** Prepared branches of this cluster, and orphans of others. */
  readonly inDoubt: number
  readonly slots: InDoubtReport['slots']
  readonly foreign: InDoubtReport['foreign']
  /** What is blocked by prepared branches that the database does not identify. */
  readonly unattributed: Blocked
  readonly notes: readonly string[]
  /** Why it could not be read. Then only its branches from the coordinators’ log are listed. */
  readonly error: string | undefined
  /** The error of the resolver's last scan. Only the leader's resolver runs. */
  readonly resolverError: string | undefined
}
