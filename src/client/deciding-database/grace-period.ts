import { type Gid, type IssuerId, issuerOf } from '../../base/index.ts'
import type { LocatedBranch } from './servers.ts'

/**
 * How long a branch is left alone after its PREPARE. It only has to cover the time until the commit row is inserted (see `DeferredRows`):
 * from then on that row protects the transaction.
 */
export const GRACE_MS = 500

/** The same while its process prepares other branches, and so is alive. */
const LIVING_GRACE_MS = 1_500

/** A listed branch. Times are monotonic. */
export interface Sighting extends LocatedBranch {
  /** It was prepared at this time or earlier. */
  readonly preparedMs: number
  /** When its grace period ends, unless its process prepares another branch before. */
  readonly dueMs: number
}

/**
 * Follows the listings of one server, and determines how long each branch is left to its application.
 *
 * XA reports no age, so there it counts from the first listing. The time in the txid is no substitute: it comes from another machine's
 * clock, and a long transaction would have no grace period at all.
 */
export class GracePeriods {
  #preparedMs = new Map<Gid, number>()
  /** The latest PREPARE of each issuer that has a listed branch. */
  #activeMs = new Map<IssuerId | undefined, number>()

  listed(branches: readonly LocatedBranch[], nowMs: number): readonly Sighting[] {
    const preparedMs = new Map<Gid, number>()
    const activeMs = new Map<IssuerId | undefined, number>()
    for (const { gid, txid, ageMs = 0 } of branches) {
      const [atMs, issuer] = [Math.min(this.#preparedMs.get(gid) ?? nowMs, nowMs - ageMs), issuerOf(txid)]
      preparedMs.set(gid, atMs)
      activeMs.set(issuer, Math.max(atMs, activeMs.get(issuer) ?? this.#activeMs.get(issuer) ?? atMs))
    }
    this.#preparedMs = preparedMs
    this.#activeMs = activeMs
    return branches.map((branch) => {
      const atMs = preparedMs.get(branch.gid)!
      // In a service, a lock protects the branch from the start, and a stray of a living process should not wait longer.
      const longestMs = branch.isListed === undefined ? LIVING_GRACE_MS : GRACE_MS
      const dueMs = Math.min(activeMs.get(issuerOf(branch.txid))! + GRACE_MS, atMs + longestMs)
      return { ...branch, preparedMs: atMs, dueMs }
    })
  }
}
