// The vocabulary of two-phase commit, in the order in which a transaction meets it: branches and their votes, the
// decision and the outcome, then claims and operators' overrides. P1 to P9 are the promises of
// docs/internals/design.md. The ledger imports this file, so it must stay pure.
import { BRANCH_NUMBERS, type BranchId, type IssuerId, isExecution, slotOf, type Txid } from '../base/index.ts'
import { executionOfJoined, resourceOfJoined } from './joined-name.ts'

/** What a participant promises. `readOnly`: it wrote nothing and takes no part in phase two. */
export type Vote = 'commit' | 'abort' | 'readOnly'

/** A vote, with the evidence by which the participant's database can later prove the outcome. */
export interface CastVote {
  readonly vote: Vote
  readonly evidence?: string | undefined
}

/**
 * The evidence of a vote to abort if a new attempt may succeed. Coordinators before 0.5 ignore the evidence of such a
 * vote, so it needs no version of the protocol.
 */
export const RETRYABLE = 'retryable'

/** As RETRYABLE, if work has escaped from the branch (P10). */
export const ESCAPED = 'escaped'

export const ESCAPED_VOTE: CastVote = { vote: 'abort', evidence: ESCAPED }

/** No participant's name has a space. Earlier releases could not read a new abort reason, so the name carries the mark. */
const ESCAPED_SUFFIX = ' (escaped)'

/** How an outcome names a participant that has voted with the evidence ESCAPED. */
export function withEscapeMark(participant: string): string {
  return participant + ESCAPED_SUFFIX
}

export function withoutEscapeMark(participant: string): string {
  return participant.endsWith(ESCAPED_SUFFIX) ? participant.slice(0, -ESCAPED_SUFFIX.length) : participant
}

export function voteToAbort(isRetryable: boolean): CastVote {
  return isRetryable ? { vote: 'abort', evidence: RETRYABLE } : { vote: 'abort' }
}

/**
 * Where a branch is: `local` in a database session of the application's process, `service` in another process, `kv` in
 * the built-in store.
 */
export type BranchKind = 'local' | 'service' | 'kv'

/** One participant's share of a transaction, as the log stores it. */
export interface BranchRecord {
  readonly branch: BranchId
  readonly kind: BranchKind
  /** The participant's name: a configured resource or a service. */
  readonly participant: string
  /**
   * The vote that came with the commit request; undefined when PREPARE must still ask. An `abort` vote is never
   * recorded here: it decides at once.
   */
  readonly vote: 'commit' | 'readOnly' | undefined
  /** Opaque data that helps to find out later how the branch ended (PostgreSQL: its xid). */
  readonly evidence: string | undefined
}

/** A commit record must name a branch. This one stands for work that has already ended, and no database can have its name. */
export const PLACEHOLDER_BRANCH: BranchRecord = {
  branch: 0 as BranchId,
  kind: 'local',
  participant: '(caller)',
  vote: 'readOnly',
  evidence: undefined,
}

/** The configured name of the database that contains the branch; undefined when only its participant can reach it. */
export function databaseOf({ kind, participant }: Pick<BranchRecord, 'kind' | 'participant'>): string | undefined {
  if (kind === 'local') return participant
  return kind === 'service' ? resourceOfJoined(participant) : undefined
}

/** The number of the execution that a record names by its slot and an `executionName`; undefined for any other record. */
export function executionOf({ kind, participant, branch }: BranchRecord): BranchId | undefined {
  const number = (kind === 'service' ? executionOfJoined(participant) : undefined) ?? branch
  return isExecution(number) && number < BRANCH_NUMBERS && slotOf(number) === branch ? number : undefined
}

/** How a transaction was decided. It has at most one decision (P2). */
export type Decision = 'commit' | 'abort'

/** Why a transaction was aborted. The values are stable, because clients act on them. */
export type AbortReason =
  /** A participant voted abort or its PREPARE failed. */
  | 'votedAbort'
  /** The deadline passed before every vote had arrived. */
  | 'deadline'
  /** The application asked for it. */
  | 'requested'
  /**
   * A participant or an operator asked for the outcome of a transaction that no coordinator knew (presumed abort, P5).
   */
  | 'presumed'
  /** A participant could not be reached for its vote, or a transient failure kept it from preparing. */
  | 'unreachable'

/** A decision as the caller receives it. */
export type Outcome =
  | { readonly kind: 'committed' }
  | { readonly kind: 'aborted'; readonly reason: AbortReason; readonly participant: string | undefined }

/** What the ledger knows of a txid. */
export type Knowledge =
  | Outcome
  /** Votes are being gathered. */
  | { readonly kind: 'preparing' }
  /**
   * No record of it, and it is younger than the watermark: presumed abort, as soon as that is written. Or it is
   * guarded, or belongs to another log.
   */
  | { readonly kind: 'unknown' }
  /**
   * Older than the watermark and not open: it was aborted, or committed and acknowledged by every branch. So a branch
   * that is still prepared belongs to an aborted transaction.
   */
  | { readonly kind: 'forgotten' }

/** The txids of `issuer` whose time is at least `fromMs` and less than `beforeMs`. */
export interface Claim {
  readonly issuer: IssuerId
  readonly fromMs: number
  readonly beforeMs: number
}

/** One transaction as operators see it. */
export interface TransactionView {
  readonly txid: Txid
  readonly state: 'preparing' | 'committed' | 'aborted' | 'completed'
  readonly outcome: Outcome | undefined
  readonly branches: readonly BranchRecord[]
  readonly heuristics: readonly { readonly branch: BranchId; readonly found: 'committed' | 'aborted' | 'none' }[]
  /** P1: branches have different outcomes, because an operator forced one or a database ended it. */
  readonly heuristicMixed: boolean
}

/** Selects an operator's override by the branch's number, by the name of its participant, or by both. */
export interface OverrideTarget {
  readonly branch?: BranchId
  readonly name?: string
}

/** An operator's override for one branch. Immutable and replicated. */
export interface Settlement {
  readonly txid: Txid
  readonly branch: BranchId
  /** What the operator requested. `acknowledge`: an operator has seen how the branch ended. */
  readonly action: Decision | 'acknowledge'
  /** The operator's name as given to the command, and the address from which the coordinator was called. */
  readonly by: string
  readonly reason: string
  /** What was known then, as JSON; empty for an acknowledgement. */
  readonly evidence: string
  /** The leader's clock in milliseconds since 1970, for display only. */
  readonly atMs: number
  /** How the branch ended; undefined while the override is not known to have been carried out. */
  readonly found: 'committed' | 'aborted' | 'none' | undefined
  /**
   * `ordered`: not known to have been carried out. `asDecided`, `against`: as decided, or against the decision.
   * `undecided`: there was no decision. `unclear`: how it ended is unknown. Undefined for an acknowledgement.
   */
  readonly standing: 'ordered' | 'asDecided' | 'against' | 'undecided' | 'unclear' | undefined
  /** An operator has seen it. */
  readonly acknowledged: boolean
}

/**
 * The suffix of the evidence of a branch that wrote a witness row. The coordinators later verify that the row exists.
 */
const MARK = '+row'
/** If a database has several witness tables, the table's name follows the mark. */
const MARKED = /^(.*)\+row(?::(.+))?$/

/** @param table omit it if the database has only one witness table */
export function withWitnessMark(evidence: string, table?: string): string {
  return table === undefined ? `${evidence}${MARK}` : `${evidence}${MARK}:${table}`
}

/** The evidence without its mark; undefined when it has none. */
export function withoutWitnessMark(evidence: string | undefined): string | undefined {
  return partsOf(evidence)?.[1]
}

/** The table that the mark names, or '' for the database's only one; undefined when there is no mark. */
export function witnessTableOf(evidence: string | undefined): string | undefined {
  const match = partsOf(evidence)
  return match === null ? undefined : (match[2] ?? '')
}

/**
 * Every replica calls this for every branch, and few have a mark: the pattern alone would backtrack through each
 * string.
 */
function partsOf(evidence: string | undefined): RegExpExecArray | null {
  return evidence?.includes(MARK) ? MARKED.exec(evidence) : null
}
