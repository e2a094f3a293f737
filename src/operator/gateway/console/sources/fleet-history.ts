import { RecentMap } from '../../../../base/index.ts'
import type { ActivitySample, NodeStatus } from '../../../../coordinator/admin-api/index.ts'

export interface Election {
  readonly term: number
  readonly node: number
  readonly atMs: number
}

export const HISTORY_MS = 3_600_000
const ELECTIONS_MAX = 500
/** A smaller difference between two clocks is mostly the time that the answer took. */
const SKEW_MS_MIN = 2_000

/** A copy of the last hour of every coordinator's history, so that the charts survive the death of a leader. */
export class FleetHistory {
  #samples: ActivitySample[] = []
  readonly #elections = new RecentMap<number, Election>(ELECTIONS_MAX)
  /** The end of the last sample of each coordinator, by its own clock. */
  readonly #knownMs = new Map<number, number>()

  /** In no particular order. */
  get samples(): readonly ActivitySample[] {
    return this.#samples
  }

  /** The decisions per second in the sample that was added last. */
  get latestPerSecond(): number {
    const [, commits = 0, aborts = 0] = this.#samples.at(-1) ?? []
    return commits + aborts
  }

  /** The newest first. */
  get elections(): readonly Election[] {
    return [...this.#elections.values()].sort((a, b) => b.term - a.term)
  }

  /** The time after which a coordinator's samples are new. */
  knownMs(node: number): number {
    return this.#knownMs.get(node) ?? 0
  }

  /** @param nowMs this process's clock, to which all times are converted */
  add({ node, history, wallMs }: NodeStatus, nowMs: number): void {
    if (history === undefined) return
    const skewMs = Math.abs(nowMs - wallMs) < SKEW_MS_MIN ? 0 : nowMs - wallMs
    // Two requests may overlap, and return the same samples.
    for (const [endMs, ...values] of history.samples.filter(([endMs]) => endMs > this.knownMs(node))) {
      this.#samples.push([endMs + skewMs, ...values])
      this.#knownMs.set(node, endMs)
    }
    for (const { term, atMs } of history.terms) this.#elections.getOrInsert(term, { term, node, atMs: atMs + skewMs })
    this.#samples = this.#samples.filter(([endMs]) => endMs > nowMs - HISTORY_MS)
  }
}
