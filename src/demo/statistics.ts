import type { ApplicationReport } from './application-messages.ts'

/** The kinds of killed processes. A leader does not count as a coordinator, too. */
export type VictimKind = 'leader' | 'coordinator' | 'application' | 'participant' | 'database' | 'etcd'

/** How many of the newest latencies are kept for the percentiles. */
const SAMPLES_MAX = 200_000

/** A pause that begins later than this after a leader's death has another cause, in ms. */
export const OUTAGE_BEGINS_MS = 2_000

/** After this time, in ms, every application has reported its commits. */
const REPORTED_MS = 5_000

/**
 * Counts what the applications report, and measures after each kill of a leader how long no application could commit.
 */
export class Statistics {
  committed = 0
  aborted = 0
  refused = 0
  unknown = 0
  inSteps = 0
  undone = 0
  /** Processes killed, by their kind. */
  readonly kills: Record<VictimKind, number> = {
    leader: 0,
    coordinator: 0,
    application: 0,
    participant: 0,
    database: 0,
    etcd: 0,
  }
  /** The number of kills by process name. */
  readonly killed = new Map<string, number>()
  readonly latenciesMs: number[] = []
  readonly unavailableMs: number[] = []
  readonly faults = new Map<string, number>()
  /** Commits per second in the last seconds for the live view, newest last. */
  readonly perSecond: number[] = [0]
  /** When an application learned of the newest commit, milliseconds since 1970. */
  lastCommitMs = 0
  #outages: { readonly atMs: number; readonly commits: number[] }[] = []

  add(report: ApplicationReport): void {
    this.committed += report.committed.length
    this.aborted += report.aborted
    this.refused += report.refused
    this.unknown += report.unknown
    this.inSteps += report.inSteps
    this.undone += report.undone
    for (const fault of report.faults) this.faults.set(fault, (this.faults.get(fault) ?? 0) + 1)
    for (const latency of report.latenciesMs) this.latenciesMs.push(latency)
    if (this.latenciesMs.length > SAMPLES_MAX) this.latenciesMs.splice(0, this.latenciesMs.length - SAMPLES_MAX)
    this.perSecond[this.perSecond.length - 1]! += report.committed.length
    for (const at of report.committed) {
      this.lastCommitMs = Math.max(this.lastCommitMs, at)
      for (const outage of this.#outages) if (at > outage.atMs) outage.commits.push(at)
    }
  }

  countKill(kind: VictimKind, name: string): void {
    this.kills[kind]++
    this.killed.set(name, (this.killed.get(name) ?? 0) + 1)
  }

  get killsInAll(): number {
    return Object.values(this.kills).reduce((sum, kills) => sum + kills, 0)
  }

  /** Begins a new second of the live view. */
  nextSecond(): void {
    this.perSecond.push(0)
    if (this.perSecond.length > 60) this.perSecond.shift()
  }

  /** The leader was killed at `atMs`. Nothing else is killed until the outage is over. */
  watchOutage(atMs: number): void {
    this.#outages.push({ atMs, commits: [] })
  }

  /** Measures the outages whose commits all applications have reported by now. */
  measureOutages(nowMs: number): void {
    this.#outages = this.#outages.filter(({ atMs, commits }) => {
      const isOver = nowMs - atMs > REPORTED_MS && commits.some((at) => at > atMs + OUTAGE_BEGINS_MS)
      if (isOver) this.unavailableMs.push(outageMs(atMs, commits))
      return !isOver
    })
  }
}

/**
 * The time from a leader's death to the end of the longest pause that began soon after it. The first commit does not
 * end the outage, because answers that the dead leader had already sent still arrive for a moment.
 */
export function outageMs(killedMs: number, commitsMs: readonly number[]): number {
  let longest = 0
  let end = killedMs
  let last = killedMs
  for (const at of commitsMs.toSorted((a, b) => a - b)) {
    if (last > killedMs + OUTAGE_BEGINS_MS) break
    if (at - last > longest) {
      longest = at - last
      end = at
    }
    last = at
  }
  return end - killedMs
}

/** The percentile of `values` at the fraction `share`; undefined if there are no values. */
export function percentile(values: readonly number[], share: number): number | undefined {
  if (values.length === 0) return undefined
  const sorted = Float64Array.from(values).sort()
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))]
}
