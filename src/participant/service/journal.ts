import type { Decision, Vote } from '../../protocol/index.ts'
import type { BranchKey } from '../endpoint/branch-key.ts'
import type { BranchEnd } from '../endpoint/local-participant.ts'

/**
 * The durable state of a branch.
 *
 * - `joined`: it may have pending changes, and has not voted;
 * - `prepared`: voted commit, which is a promise (P4);
 * - `refused`: voted abort, or can only abort, and waits for the decision;
 * - `readOnly`, `committed`, `aborted`, `unknown`: ended; kept to answer repeated messages.
 */
export type BranchState = 'joined' | 'prepared' | 'refused' | BranchEnd

export interface JournalEntry extends Pick<BranchKey, 'txid' | 'branch'> {
  readonly state: BranchState
  /** How long a branch without a vote must wait for PREPARE, in ms; undefined if the journal does not store it. */
  readonly dueInMs?: number
}

/** A vote in the journal; `end` is set if the branch has already ended. */
export interface RecordedVote {
  readonly vote: Vote
  readonly end?: BranchEnd | undefined
  /** Work of the branch may have committed, although the vote is to abort. */
  readonly hasEscaped?: boolean
}

/** How long a branch's work may take, and how long the branch waits for PREPARE, in ms. */
export interface BranchTimeouts {
  readonly workMs: number
  readonly dueInMs: number
}

/**
 * Stores the votes of a service. `Sql` is what its handlers get: a client in the journal's local transaction, or
 * undefined for a journal outside of the service's database.
 */
export interface Journal<Sql> {
  /** The last state of every branch at the start; the latest ended ones come last. */
  readonly found: readonly JournalEntry[]
  /** The disk is nearly full: refuse new branches, but finish open ones. */
  readonly spaceLow: boolean
  /** Whether all instances share this journal, so that a branch that is missing here does not exist. */
  readonly isShared: boolean
  /** Called once for each branch, before its first work. Resolves when the branch is on disk. */
  join(key: BranchKey): Promise<void>
  /**
   * Runs the work of one call.
   *
   * @throws BranchOverError if the branch has ended or voted, without running `work`; the errors of `work`
   */
  work<T>(key: BranchKey, timeouts: BranchTimeouts, work: (sql: Sql) => Promise<T> | T): Promise<T>
  /**
   * Marks a branch as abort-only after failed work, if `work` does not do that itself. Resolves when that is on disk.
   */
  refuse?(key: BranchKey): Promise<void>
  /**
   * Returns the stored vote, or gets one from `ask` and stores it.
   *
   * @param ask never rejects
   * @param isWanted whether the vote is still needed; after a decision nothing must be promised
   * @returns undefined if the vote was no longer needed
   * @throws JournalOverError; after any other error the result is unknown: call again
   */
  vote(
    key: BranchKey,
    limitMs: number,
    ask: (sql: Sql) => Promise<Vote>,
    isWanted: () => boolean,
  ): Promise<RecordedVote | undefined>
  /**
   * Carries out a decision, unless that was done before, and stores the end.
   *
   * @param carryOut calls the handler and resolves to how the branch ended
   * @returns how the branch really ended; `lost` if its vote to commit is missing
   * @throws JournalOverError; after any other error, also of `carryOut`: call again
   */
  end(key: BranchKey, decision: Decision, carryOut: (sql: Sql) => Promise<BranchEnd>): Promise<BranchEnd | 'lost'>
  /** Shared journals only: all open branches with their age, also those of other instances. */
  open?(): Promise<{ readonly entries: readonly SharedEntry[]; readonly isComplete: boolean }>
  close(): Promise<void>
}

/** An open branch whose state has not changed for `ageMs`. */
export interface SharedEntry extends JournalEntry {
  readonly ageMs: number
}

/** The journal is closed or has failed permanently, so no more votes are possible. */
export class JournalOverError extends Error {}

/** Whether a branch in this state has ended. */
export function isOver(state: BranchState): state is BranchEnd {
  return state !== 'joined' && state !== 'prepared' && state !== 'refused'
}
