import { type Txid, txidTimeMs } from '../base/index.ts'

// An orphan is a prepared branch that no reachable log can decide (P9). It keeps its locks until an operator ends it.

/** No transaction is expected to take longer: the coordinators may refuse to commit an older one. */
const TRANSACTION_MS = 60_000
/** The same limit for a branch from before the observer's start, which its predecessor has probably left behind. */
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

/**
 * How long until the branch counts as an orphan; 0 if it does. Until then it may belong to a running transaction of
 * another log.
 */
export function untilOrphanMs({ txid, preparedMs, nowMs, startedMs }: Sighting): number {
  const madeMs = txidTimeMs(txid)
  const byPrepareMs = (madeMs < startedMs ? LEFTOVER_MS : TRANSACTION_MS) - preparedMs
  return Math.max(0, Math.min(byPrepareMs, madeMs + TRANSACTION_MS - nowMs))
}

/** Another branch of the same transaction. */
export interface Sibling {
  readonly branch: number
  readonly resource: string
  /** False: a service's branch without a vote. */
  readonly isPromised?: boolean | undefined
}

/** What the witness rows of all databases prove about a transaction. */
export interface WitnessEvidence {
  readonly committed: readonly Sibling[]
  /** The databases whose rows could not be read. */
  readonly unread: readonly string[]
}

/**
 * What is known of the other branches of an orphan's transaction, in sentences.
 *
 * @param open the other branches that have not ended
 * @param witnesses undefined if the rows were not looked up
 */
export function describeSiblings(open: readonly Sibling[], witnesses: WitnessEvidence | undefined): string {
  const prepared = open.filter(({ isPromised }) => isPromised !== false)
  const unvoted = open.filter(({ isPromised }) => isPromised === false)
  const sentences = [
    prepared.length === 0 ? 'No other branch of it was found prepared.' : `Also prepared: ${list(prepared)}.`,
  ]
  if (unvoted.length > 0)
    sentences.push(
      `Without a vote: ${list(unvoted)}. So the transaction did not commit, unless it went on without that call.`,
    )
  if (witnesses !== undefined) sentences.push(describeWitnesses(witnesses))
  return sentences.join(' ')
}

function describeWitnesses({ committed, unread }: WitnessEvidence): string {
  if (committed.length > 0) return `The transaction was committed: a witness row proves it for ${list(committed)}.`
  if (unread.length > 0) return `The witness rows of ${unread.join(', ')} could NOT be read; they may prove a commit.`
  return 'No witness row proves a commit, which does not prove an abort.'
}

function list(siblings: readonly Sibling[]): string {
  return siblings.map(({ branch, resource }) => `branch ${branch} in ${resource}`).join(', ')
}
