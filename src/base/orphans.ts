import { type Txid, txidTimeMs } from './ids.ts'

// An orphan is a prepared branch that no reachable log can decide (P9). It keeps its locks until an operator ends it.

/** No transaction is expected to take longer: the coordinators may refuse to commit an older one. */
const TRANSACTION_MS = 60_000
/** The same for a branch from before the observer's start, which its predecessor has probably left behind. */
const LEFTOVER_MS = 10_000

/** When a prepared branch was seen, by an observer that can't decide it. Times are in milliseconds. */
export interface Sighting {
  readonly txid: Txid
  /** How long it has been prepared. */
  readonly preparedMs: number
  /** The wall clock. */
  readonly nowMs: number
  /** The wall clock at the observer's start. */
  readonly startedMs: number
}

/** How long until the branch counts as an orphan; 0 if it does. Until then it may belong to a running transaction of another log. */
export function untilOrphanMs({ txid, preparedMs, nowMs, startedMs }: Sighting): number {
  const madeMs = txidTimeMs(txid)
  const byPrepareMs = (madeMs < startedMs ? LEFTOVER_MS : TRANSACTION_MS) - preparedMs
  return Math.max(0, Math.min(byPrepareMs, madeMs + TRANSACTION_MS - nowMs))
}

/** Another branch of the same transaction. */
export interface Sibling {
  readonly branch: number
  readonly resource: string
}

/**
 * What is known of the other branches of an orphan's transaction, as a sentence.
 *
 * @param committed undefined if the witness rows were not looked up
 */
export function describeSiblings(prepared: readonly Sibling[], committed: readonly Sibling[] | undefined): string {
  const list = (siblings: readonly Sibling[]): string =>
    siblings.map(({ branch, resource }) => `branch ${branch} in ${resource}`).join(', ')
  const others =
    prepared.length === 0 ? 'No other branch of it was found prepared.' : `Also prepared: ${list(prepared)}.`
  if (committed === undefined) return others
  if (committed.length === 0) return `${others} No witness row proves a commit, which does not prove an abort.`
  return `${others} The transaction was committed: a witness row proves it for ${list(committed)}.`
}
