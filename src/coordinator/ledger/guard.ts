import { resetOwnership } from './ownership.ts'
import type { LedgerState } from './state.ts'

// Presumed abort relies on a log that contains every decision to commit. After a restore from a backup, or a recovery
// from the loss of a majority, the log may lack some: an unknown transaction may have been committed, and some of its
// branches may have received that decision. Aborting the others would break atomicity (P1). So a guard keeps such
// transactions undecided until an operator has checked what the databases still hold prepared, and lifts it.
//
// Lifting the guard brings no decision back, so the ledger remembers its span for ever. A transaction of this span that
// the log does not know is never presumed aborted (`isLost`), because its caller would then repeat work that may be
// done. Only an operator decides such a transaction.
//
// The same holds for a transaction that was collecting votes at the end of the log. New votes would prove nothing: a
// participant that has committed and forgotten its branch votes abort, and one that voted earlier may have rolled back.
//
// These rules apply to the leader only. All replicas apply the same records as before, so replicas of different
// releases agree.

/** Sets or widens the guard. 0 lifts it. */
export function applyGuard(state: LedgerState, beforeMs: number): void {
  const { guard } = state
  if (beforeMs > 0) {
    resetOwnership(state, beforeMs)
    const fromMs = guard?.fromMs ?? state.watermarkMs
    const widest = Math.max(guard?.beforeMs ?? 0, beforeMs)
    // Older transactions than the watermark are not affected by the loss.
    if (widest > fromMs) state.guard = { fromMs, beforeMs: widest }
    return
  }
  if (guard !== undefined) {
    const { fromMs, beforeMs: untilMs } = state.lost ?? guard
    state.lost = { fromMs: Math.min(guard.fromMs, fromMs), beforeMs: Math.max(guard.beforeMs, untilMs) }
  }
  state.guard = undefined
}
