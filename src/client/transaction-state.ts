import { assert, unreachable } from '../base/index.ts'

/**
 * 1. A transaction with an abort cause is never decided, and the first cause stays.
 * 2. Only a running transaction takes the application's branches, and none returns to that state.
 * 3. A deciding transaction ignores aborts: the coordinators, or its only database, may have committed it.
 */
export type TransactionState =
  /** Its callback is `running`, then its branches are `voting`, and then it has requested the decision. */
  | { readonly kind: 'running' | 'voting' | 'deciding' }
  /** The callback has seen the cause itself (a failed enlistment, `abort()`), and runs to its end. */
  | { readonly kind: 'abortOnly'; readonly cause: Error }
  /** After a cause from outside (deadline, signal, deadlock, `close()`), `transaction()` does not wait for the callback. */
  | { readonly kind: 'interrupted'; readonly cause: Error }

export type TransactionEvent =
  { readonly kind: 'end' | 'decide' } | { readonly kind: 'abort' | 'interrupt'; readonly cause: Error }

export function nextTransactionState(state: TransactionState, event: TransactionEvent): TransactionState {
  switch (event.kind) {
    case 'end':
      return state.kind === 'running' ? { kind: 'voting' } : state
    case 'decide':
      assert(!('cause' in state), 'a transaction with an abort cause is never decided')
      assert(state.kind === 'voting', 'a transaction is decided once, after its callback has ended')
      return { kind: 'deciding' }
    case 'abort':
      return state.kind === 'deciding' || 'cause' in state ? state : { kind: 'abortOnly', cause: event.cause }
    case 'interrupt':
      return state.kind === 'deciding'
        ? state
        : { kind: 'interrupted', cause: 'cause' in state ? state.cause : event.cause }
    default:
      return unreachable(event)
  }
}
