import { issuerOf, type Txid, txidTimeMs } from '../../base/index.ts'
import type { Claim } from '../../protocol/transaction.ts'
import type { CommandOf, LogIdentity } from './commands.ts'
import { Hasher } from './hash.ts'
import type { LedgerState } from './state.ts'

// P9: presumed abort is sound only in the log that the transaction was going to ask. So before a client prepares a
// branch, it claims the txid in the log: "issuer I makes txids from time A to time B". A log owns the txids that were
// claimed in it.
//
// - A new log, or another fleet with the same name, lacks the claims of other logs.
// - A copy or a backup lacks the claims that were made after it, and a claim reaches only a moment into the future.
// - Claim and txid take their times from the same clock, so the clocks of different machines need not agree.
//
// Like the rule for lost spans (guard.ts), ownership is checked by the leader before it proposes a record.

/**
 * The ledger keeps the claims of this many issuers. The txids of the one that was silent for the longest time become
 * foreign.
 */
export const CLAIMS_MAX = 50_000

/** The first identity stays, because a leader that could not see it may have proposed another one. */
export function applyIdentity(
  state: LedgerState,
  { logId, createdMs, unclaimedBeforeMs }: CommandOf<'identity'>,
): void {
  state.identity ??= { logId, createdMs, unclaimedBeforeMs }
}

/** Extends the issuer's span, or begins a new one. */
export function applyClaim({ claims }: LedgerState, { issuer, fromMs, beforeMs }: CommandOf<'claim'>): void {
  if (fromMs >= beforeMs) return
  const known = claims.get(issuer)
  // An issuer continues where its last confirmed claim ended. After a gap, another log or a lost part of this one
  // confirmed that claim. The span before the gap is dropped too: decisions on its last txids may be missing.
  const continues = known !== undefined && fromMs <= known.beforeMs
  const claim: Claim = continues
    ? { issuer, fromMs: known.fromMs, beforeMs: Math.max(known.beforeMs, beforeMs) }
    : { issuer, fromMs, beforeMs }
  // The order of the map is the order of eviction.
  claims.delete(issuer)
  claims.set(issuer, claim)
  if (claims.size > CLAIMS_MAX) claims.delete(claims.keys().next().value!)
}

/**
 * A guard says that this log was restored or recovered, and lacks a part of its history. So it becomes another log: it
 * gets a new id, and keeps only the claims behind the watermark, whose transactions had ended. Unlike the guard, this
 * trusts no client's clock.
 */
export function resetOwnership(state: LedgerState, guardMs: number): void {
  const { identity, claims, watermarkMs } = state
  if (identity === undefined) return
  const hasher = new Hasher()
  hasher.text(identity.logId)
  hasher.number(guardMs)
  state.identity = {
    ...identity,
    logId: hasher.hex(),
    unclaimedBeforeMs: Math.min(identity.unclaimedBeforeMs, watermarkMs),
  }
  for (const claim of claims.values()) {
    if (claim.fromMs >= watermarkMs) claims.delete(claim.issuer)
    else if (claim.beforeMs > watermarkMs) claims.set(claim.issuer, { ...claim, beforeMs: watermarkMs })
  }
}

/** Whether `txid` was begun against this log. Without an identity the log can't tell, and owns every txid. */
export function owns({ claims }: LedgerState, identity: LogIdentity | undefined, txid: Txid): boolean {
  if (identity === undefined) return true
  const madeMs = txidTimeMs(txid)
  const issuer = issuerOf(txid)
  if (issuer === undefined) return madeMs >= identity.createdMs
  const claim = claims.get(issuer)
  if (claim !== undefined && madeMs >= claim.fromMs && madeMs < claim.beforeMs) return true
  return madeMs < identity.unclaimedBeforeMs
}
