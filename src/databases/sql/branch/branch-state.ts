// Applications whose `lib` is older need this for the declarations.
/// <reference lib="es2024.promise" preserve="true" />
import { assert, unreachable } from '../../../base/index.ts'
import type { SettleResult } from '../prepared-branches.ts'
import type { PrepareResult } from '../resource.ts'
import type { PhaseTwoVerb } from './branch-steps.ts'

/** How a command ended. `refused` needs proof that it had no effect; every other failure is `unknown`. */
export type Reply<T> = { readonly kind: 'done'; readonly value: T } | Failure
export type Failure = { readonly kind: 'refused' | 'unknown'; readonly cause: Error }

/**
 * 1. A branch is prepared at most once, and its vote never changes.
 * 2. At most one of its commands runs at a time. Only a rollback may interrupt the insert of the commit row.
 * 3. It is finished with COMMIT only after a reply that proves the commit.
 * 4. `withdrawn`, `finished` and `lost` are final.
 */
export type BranchState =
  | { readonly kind: 'open' }
  | { readonly kind: 'inserting'; readonly insert: Promise<unknown> }
  /** `concluding`: PREPARE was answered or abandoned. A rollback or a lookup may be needed before the vote. */
  | { readonly kind: 'preparing' | 'concluding'; readonly pending: PromiseWithResolvers<PrepareResult> }
  /** It is prepared, or may be. */
  | { readonly kind: 'inDoubt'; readonly vote: PrepareResult }
  /** It voted read-only or abort, so it has no phase two. */
  | { readonly kind: 'withdrawn'; readonly vote: PrepareResult }
  | {
      readonly kind: 'finishing'
      readonly vote: PrepareResult
      readonly verb: PhaseTwoVerb
      readonly result: Promise<SettleResult>
    }
  /** `committing` in one phase, and `lost` if the outcome of that is unknown. */
  | { readonly kind: 'committing' | 'lost' }
  | { readonly kind: 'finished'; readonly verb: PhaseTwoVerb }

export type BranchEvent =
  | { readonly kind: 'insert'; readonly insert: Promise<unknown> }
  | { readonly kind: 'prepare'; readonly pending: PromiseWithResolvers<PrepareResult> }
  | { readonly kind: 'vote'; readonly vote: PrepareResult }
  | { readonly kind: 'finish'; readonly verb: PhaseTwoVerb; readonly result: Promise<SettleResult> }
  | { readonly kind: 'commitOnePhase' | 'rollBack' }
  /** The reply to the running command. */
  | { readonly kind: Reply<unknown>['kind'] }

export function nextBranchState(state: BranchState, event: BranchEvent): BranchState {
  switch (event.kind) {
    case 'insert':
      assert(state.kind === 'open', 'only an open branch inserts a commit row')
      return { kind: 'inserting', insert: event.insert }
    case 'prepare':
      assert(state.kind === 'open', 'only an open branch is prepared')
      return { kind: 'preparing', pending: event.pending }
    case 'commitOnePhase':
      assert(state.kind === 'open', 'only an open branch commits in one phase')
      return { kind: 'committing' }
    case 'rollBack':
      assert(state.kind === 'open' || state.kind === 'inserting', 'a plain rollback precedes PREPARE and COMMIT')
      // No reply is needed: closing the session also rolls the branch back.
      return { kind: 'finished', verb: 'ROLLBACK' }
    case 'vote': {
      assert(state.kind === 'concluding', 'a branch votes once, after its PREPARE')
      const { vote } = event
      return { kind: vote.kind === 'abort' || vote.kind === 'readOnly' ? 'withdrawn' : 'inDoubt', vote }
    }
    case 'finish':
      assert(state.kind === 'inDoubt', 'one phase two runs at a time, after the vote')
      return { kind: 'finishing', vote: state.vote, verb: event.verb, result: event.result }
    case 'done':
    case 'refused':
    case 'unknown':
      return afterReply(state, event.kind)
    default:
      return unreachable(event)
  }
}

function afterReply(state: BranchState, reply: Reply<unknown>['kind']): BranchState {
  if (state.kind === 'inserting') return { kind: 'open' }
  if (state.kind === 'preparing') return { kind: 'concluding', pending: state.pending }
  if (state.kind === 'finishing')
    return reply === 'done' ? { kind: 'finished', verb: state.verb } : { kind: 'inDoubt', vote: state.vote }
  assert(state.kind === 'committing', 'a reply belongs to a running command')
  return reply === 'unknown' ? { kind: 'lost' } : { kind: 'finished', verb: reply === 'done' ? 'COMMIT' : 'ROLLBACK' }
}
