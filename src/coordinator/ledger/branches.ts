import type { BranchKind, BranchRecord } from '../../protocol/transaction.ts'
import { fold32, hashText, mix32 } from './hash.ts'

/** Every branch kind. Its index is its number in log entries and in branch digests, so only append. */
export const BRANCH_KINDS = ['local', 'service', 'kv'] as const satisfies readonly BranchKind[]

/**
 * True when both lists name the same branches, in any order. Number, kind and participant identify a branch; the vote
 * and the evidence may be missing in one of the lists.
 */
export function sameBranches(a: readonly BranchRecord[], b: readonly BranchRecord[]): boolean {
  if (a === b) return true
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) {
    const one = a[i]!
    // A retry lists them in the same order, so the search is rarely needed.
    const other = b[i]!.branch === one.branch ? b[i] : b.find(({ branch }) => branch === one.branch)
    if (other === undefined || other.kind !== one.kind || other.participant !== one.participant) return false
  }
  return true
}

/**
 * The recorded branches, completed with what the decision adds. P4: a vote is a promise, so the vote that was recorded
 * first counts. Otherwise a late `readOnly` could exclude a prepared branch from phase two and leak its locks (P7).
 */
export function withLaterVotes(
  recorded: readonly BranchRecord[],
  named: readonly BranchRecord[] | undefined,
): readonly BranchRecord[] {
  if (named === undefined) return recorded
  return recorded.map((branch) => {
    const later = named.find((other) => other.branch === branch.branch)
    if (later === undefined) return branch
    return { ...branch, vote: branch.vote ?? later.vote, evidence: branch.evidence ?? later.evidence }
  })
}

/**
 * The branches that must receive an abort: every recorded branch, and every named one that was not recorded. P7:
 * notifying a branch twice costs a message, but forgetting one leaves its locks held. If both lists have a number, the
 * recorded branch is used.
 */
export function unionOfBranches(
  recorded: readonly BranchRecord[],
  named: readonly BranchRecord[],
): readonly BranchRecord[] {
  const extra = named.filter(({ branch }) => recorded.every((other) => other.branch !== branch))
  return extra.length === 0 ? recorded : [...recorded, ...extra]
}

/**
 * The branches that take part in phase two. A reader released its locks with its vote, so the outcome does not matter
 * to it (Mohan, Lindsay, Obermarck 1986 (R*), "read-only optimisation").
 */
export function phaseTwoBranches(branches: readonly BranchRecord[]): readonly BranchRecord[] {
  for (const { vote } of branches) {
    if (vote === 'readOnly') return branches.filter((branch) => branch.vote !== 'readOnly')
  }
  return branches
}

/** True when no number occurs twice. */
export function branchesAreDistinct(branches: readonly Pick<BranchRecord, 'branch'>[]): boolean {
  let low = 0
  let high = 0
  for (const { branch } of branches) {
    const bit = 1 << (branch & 31)
    if (((branch < 32 ? low : high) & bit) !== 0) return false
    if (branch < 32) low |= bit
    else high |= bit
  }
  return true
}

/**
 * 32 bits that represent the branches of a finished commit; equal for lists that `sameBranches` calls equal. The ledger
 * keeps nothing else of them. A retry with other branches must not receive "committed" and then commit them. Two
 * different lists have the same digest once in 2^32 cases, and only a caller that uses a txid twice can be affected.
 */
export function branchesDigest(branches: readonly BranchRecord[]): number {
  let sum = mix32(branches.length)
  for (const { branch, kind, participant } of branches) {
    // A sum, because the order of the list does not matter.
    sum = (sum + hashText(participant, fold32(branch, BRANCH_KINDS.indexOf(kind)))) | 0
  }
  return sum
}
