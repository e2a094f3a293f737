import type { NodeId } from '../../../../base/index.ts'
import { compareHealth, type Diagnosis } from './diagnosis.ts'

/**
 * How long another member must be more fit to lead before the leadership moves. A restart or a short outage is not a
 * reason to move it.
 */
const PATIENCE_MS = 2_000
/**
 * The same for databases and services. Members notice their outage and return at times that differ by seconds, and
 * meanwhile one member seems to be cut off from them.
 */
const PATIENCE_OUTSIDE_MS = 6_000
/** The limit of transfers within `WINDOW_MS`, so that recurring problems do not cause endless elections. */
const HAND_OVERS_MAX = 3
const WINDOW_MS = 600_000

/** The state that a leader keeps between two reviews. */
export interface LeaderHistory {
  /** Since when another member has continuously been more fit to lead. */
  readonly worseSinceMs: number | undefined
  /** When this node transferred the leadership because of its health, within the window. */
  readonly handedOverMs: readonly number[]
}

export const NO_HISTORY: LeaderHistory = { worseSinceMs: undefined, handedOverMs: [] }

export interface LeaderView {
  readonly nowMs: number
  readonly self: NodeId
  readonly diagnosis: Diagnosis
  /** The voters that could take over now. Of two equally fit ones, the first is chosen. */
  readonly successors: readonly NodeId[]
}

/** The member that is most fit to lead; undefined when none is more fit than `self`. */
export function betterLeader({ self, diagnosis, successors }: Omit<LeaderView, 'nowMs'>): NodeId | undefined {
  const [best] = successors.toSorted((a, b) => compareHealth(diagnosis.get(a), diagnosis.get(b)))
  if (best === undefined || compareHealth(diagnosis.get(best), diagnosis.get(self)) >= 0) return undefined
  return best
}

/**
 * Decides whether the leader transfers the leadership now, and to which member. The new leader is always strictly more
 * fit. So nothing moves while all members are equally unfit, and a lasting problem causes a single transfer.
 */
export function reviewLeader(
  history: LeaderHistory,
  view: LeaderView,
): { readonly history: LeaderHistory; readonly successor: NodeId | undefined } {
  const { nowMs } = view
  const handedOverMs = history.handedOverMs.filter((atMs) => nowMs - atMs < WINDOW_MS)
  const successor = betterLeader(view)
  if (successor === undefined) return { history: { worseSinceMs: undefined, handedOverMs }, successor }
  const worseSinceMs = history.worseSinceMs ?? nowMs
  if (nowMs - worseSinceMs < patienceOf(view) || handedOverMs.length >= HAND_OVERS_MAX)
    return { history: { worseSinceMs, handedOverMs }, successor: undefined }
  return { history: { worseSinceMs: undefined, handedOverMs: [...handedOverMs, nowMs] }, successor }
}

function patienceOf({ self, diagnosis }: LeaderView): number {
  const isOutside = diagnosis.get(self)?.every(({ kind }) => kind === 'answersMissed')
  return isOutside ? PATIENCE_OUTSIDE_MS : PATIENCE_MS
}
