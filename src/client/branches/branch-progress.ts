import { assert, unreachable } from '../../base/index.ts'
import type { PrepareResult } from '../../databases/sql/index.ts'

/** What the client knows of a branch in any resource. `evidence` is what PREPARE returned, to find out the outcome later. */
export type BranchProgress =
  /** `holding`: it wrote nothing, and stays unprepared until the decision. `unknown`: the reply to PREPARE was lost. */
  | { readonly kind: 'open' | 'holding' | 'rollingBack' | 'preparing' | 'unknown'; readonly evidence?: undefined }
  /** `ended`: it was read-only, was rolled back, has committed, or commits by itself. */
  | { readonly kind: 'prepared' | 'ended'; readonly evidence: string | undefined }
  /**
   * `overtaken`: phase two began before the vote was known. PREPARE may reach the database after the rollback, so such a branch
   * ends `unconfirmed`, and the coordinators must record the abort.
   */
  | { readonly kind: 'overtaken' | 'unconfirmed'; readonly evidence: string | undefined }

/** A step of the client, or the branch's vote. */
export type ProgressEvent = 'hold' | 'prepare' | 'commitOnePhase' | 'rollBack' | 'finish' | 'finished' | PrepareResult

export function nextProgress(state: BranchProgress, event: ProgressEvent): BranchProgress {
  if (typeof event === 'object') return afterVote(state, event)
  const { kind, evidence } = state
  const isUnprepared = kind === 'open' || kind === 'holding'
  const lacksVote = kind === 'preparing' || kind === 'unknown'
  switch (event) {
    case 'hold':
    case 'prepare':
      assert(kind === 'open', 'only an open branch begins phase one')
      return { kind: event === 'hold' ? 'holding' : 'preparing' }
    case 'commitOnePhase':
      assert(isUnprepared, 'only an unprepared branch commits in one phase')
      // From here on the database decides alone, and the client must not roll back.
      return { kind: 'ended', evidence }
    case 'rollBack':
      assert(isUnprepared, 'a plain rollback precedes PREPARE')
      return { kind: 'rollingBack' }
    case 'finish':
      assert(!isUnprepared && kind !== 'rollingBack', 'phase two follows PREPARE')
      return lacksVote ? { kind: 'overtaken', evidence } : state
    case 'finished':
      assert(!isUnprepared && !lacksVote, 'a rollback or phase two has begun')
      return { kind: kind === 'overtaken' || kind === 'unconfirmed' ? 'unconfirmed' : 'ended', evidence }
    default:
      return unreachable(event)
  }
}

function afterVote(state: BranchProgress, vote: PrepareResult): BranchProgress {
  if (state.kind === 'unconfirmed') return state
  const evidence = vote.kind === 'commit' ? vote.evidence : undefined
  const isOver = vote.kind === 'abort' || vote.kind === 'readOnly'
  if (state.kind === 'overtaken') return { kind: isOver ? 'unconfirmed' : 'overtaken', evidence }
  assert(state.kind === 'preparing', 'a branch votes once, after its PREPARE')
  return vote.kind === 'unknown' ? { kind: 'unknown' } : { kind: isOver ? 'ended' : 'prepared', evidence }
}
