import type { Txid } from '../../../base/index.ts'
import type { KvRefusalReason } from './records.ts'
import type { RecordedOutcome } from './state.ts'

/** A branch's answer to PREPARE. */
export type KvVote =
  /** On disk, with its locks. The branch can always commit, and never aborts by itself. */
  | { readonly kind: 'commit' }
  /** The branch wrote nothing and needs no phase two. */
  | { readonly kind: 'readOnly' }
  | AbortVote

/** The branch was rolled back and can never commit. */
export interface AbortVote {
  readonly kind: 'abort'
  readonly reason: KvAbortReason
  readonly message: string
}

export type KvAbortReason =
  | KvRefusalReason
  /** It voted commit earlier and was then aborted by the coordinators. */
  | 'aborted'
  /** It is older than the watermark. */
  | 'forgotten'
  /** The disk is full except for the space reserved for decisions. */
  | 'diskFull'

/** The result of a decision. */
export type KvDecisionResult =
  /** Carried out and on disk; repeats get the same answer. */
  | { readonly kind: 'done' }
  /** Not carried out. `known` says how the branch ended, as far as this participant knows. */
  | { readonly kind: 'refused'; readonly known: 'committed' | 'aborted' | 'forgotten' | 'nothing' }

const MESSAGES: Record<Exclude<KvAbortReason, 'poisoned'>, string> = {
  abortedBefore: 'it was aborted before PREPARE arrived',
  notBelowZero: 'a value would be below zero, which a rule forbids',
  compareAndSet: 'a compareAndSet found another value than expected',
  unique: 'two keys would hold the same value',
  busy: 'a call in the branch was still running; await every call before the commit',
  tooLarge: 'it is larger than branchBytesMax; split the work',
  unknown: 'its branch was never opened here, or was lost in a restart',
  aborted: 'it was aborted before',
  forgotten: 'it is so old that its outcome is forgotten',
  diskFull: 'the disk is full except for the space reserved for decisions',
}

/** Makes a vote to abort with a readable reason. */
export function abortVote(txid: Txid, reason: KvAbortReason, why?: string): AbortVote {
  const known = reason === 'poisoned' ? 'an earlier call in the branch failed' : MESSAGES[reason]
  return { kind: 'abort', reason, message: `${txid} can't commit: ${why ?? known}` }
}

/** The vote of a transaction that has already ended. */
export function voteAfter(txid: Txid, outcome: RecordedOutcome): KvVote {
  if (outcome.kind === 'committed') return { kind: 'commit' }
  return abortVote(txid, outcome.kind === 'refused' ? outcome.reason : outcome.kind)
}

/** The result of a decision that contradicts how the branch ended. */
export function refusedAfter(outcome: RecordedOutcome | undefined): KvDecisionResult {
  if (outcome === undefined) return { kind: 'refused', known: 'nothing' }
  return { kind: 'refused', known: outcome.kind === 'refused' ? 'aborted' : outcome.kind }
}
