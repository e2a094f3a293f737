import { unreachable } from '../../../base/index.ts'
import type { SavepointEvent } from '../text/classify.ts'

/**
 * Whether the application's statements in a branch may commit.
 *
 * 1. Only `sound` work commits.
 * 2. A rollback to a savepoint that was set before the first error clears that error: it undoes the failed work, and its success proves
 *    that the transaction still exists. It never clears a fatal error.
 * 3. P10: `escaped` is final, and replaces any error, because some of the work may be committed.
 */
export type WorkState =
  | { readonly kind: 'sound' }
  | {
      readonly kind: 'failed'
      readonly cause: Error
      readonly fatal: Error | undefined
      /** The savepoints that were set after `cause`. */
      readonly lateSavepoints: readonly string[]
    }
  | { readonly kind: 'escaped'; readonly cause: Error }

export type WorkEvent =
  | { readonly kind: 'error'; readonly cause: Error; readonly isFatal: boolean }
  | { readonly kind: 'escape'; readonly cause: Error }
  | SavepointEvent

export const SOUND: WorkState = { kind: 'sound' }

export function nextWorkState(state: WorkState, event: WorkEvent): WorkState {
  if (state.kind === 'escaped') return state
  if (event.kind === 'escape') return { kind: 'escaped', cause: event.cause }
  if (state.kind === 'sound') return event.kind === 'error' ? failed(event.cause, event.isFatal) : state
  const { fatal, lateSavepoints } = state
  switch (event.kind) {
    case 'error':
      return fatal === undefined && event.isFatal ? { ...state, fatal: event.cause } : state
    case 'savepoint':
      return { ...state, lateSavepoints: [...lateSavepoints, event.name] }
    case 'release':
      return {
        ...state,
        lateSavepoints: lateSavepoints.filter((_, index) => index !== lateSavepoints.lastIndexOf(event.name)),
      }
    case 'rollbackTo':
      if (lateSavepoints.includes(event.name)) return state
      return fatal === undefined ? SOUND : failed(fatal, true)
    default:
      return unreachable(event)
  }
}

function failed(cause: Error, isFatal: boolean): WorkState {
  return { kind: 'failed', cause, fatal: isFatal ? cause : undefined, lateSavepoints: [] }
}
