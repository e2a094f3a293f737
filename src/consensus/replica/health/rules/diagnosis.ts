import type { NodeId } from '../../../../base/index.ts'
import type { HealthFacts } from './facts.ts'

/** A larger clock skew is a problem: from an hour on, transactions are refused as too old or too new. */
const CLOCK_OFF_MS = 600_000
/**
 * Members check each database every few seconds (coordinator/admin/status/resource-checks.ts). If another member's last
 * answer is newer by more than this, this member missed an answer.
 */
const ANSWER_LATE_MS = 5_000

/** What makes a member less fit to lead. */
export type HealthProblem =
  /** Most of the other members cannot connect to its address, so clients cannot either. */
  | { readonly kind: 'unreachable'; readonly by: readonly NodeId[] }
  /** More applications fail to connect to it than are connected. */
  | { readonly kind: 'clientsMiss'; readonly count: number }
  | { readonly kind: 'diskFull' }
  /** How far its wall clock is ahead of the fleet's median; negative if it is behind. */
  | { readonly kind: 'clockOff'; readonly aheadMs: number }
  /** Databases and services that answer other members but not this one. */
  | { readonly kind: 'answersMissed'; readonly names: readonly string[] }

/** A member's facts, with times converted to the clock of the node that evaluates them. */
export interface HealthReport extends Omit<HealthFacts, 'wallMs'> {
  /**
   * Its wall clock minus the evaluating node's monotonic clock. Only the differences between members are meaningful.
   */
  readonly clockMs: number
  /** When the report arrived, by the evaluating node's monotonic clock. */
  readonly heardMs: number
}

export type Diagnosis = ReadonlyMap<NodeId, readonly HealthProblem[]>

/**
 * Finds the problems of each reporting member. They matter only in comparison: a problem that all members share is
 * still listed, but makes no member a better leader than another.
 */
export function diagnose(reports: ReadonlyMap<NodeId, HealthReport>): Diagnosis {
  const medianMs = medianOf([...reports.values()].map(({ clockMs }) => clockMs))
  const answeredMs = lastAnswers(reports)
  const diagnosis = new Map<NodeId, HealthProblem[]>()
  for (const [nodeId, report] of reports) {
    const problems: HealthProblem[] = []
    const others = [...reports].filter(([other]) => other !== nodeId)
    const by = others.filter(([, { missed }]) => missed.includes(nodeId)).map(([other]) => other)
    // A single member's bad route is not a reason to move the leadership.
    const isUnreachable = by.length * 2 > others.length
    if (isUnreachable) problems.push({ kind: 'unreachable', by })
    // An application reports to every member that it reaches, so the counts must not be added.
    const count = Math.max(0, ...others.map(([, { clientsMiss }]) => clientsMiss.get(nodeId) ?? 0))
    if (!isUnreachable && count > report.clients) problems.push({ kind: 'clientsMiss', count })
    if (report.diskFull) problems.push({ kind: 'diskFull' })
    const aheadMs = report.clockMs - medianMs
    // With only two clocks it is unknown which one is wrong.
    if (reports.size > 2 && Math.abs(aheadMs) > CLOCK_OFF_MS) problems.push({ kind: 'clockOff', aheadMs })
    const names = [...answeredMs].filter(([name, atMs]) => atMs - answerAt(report, name) > ANSWER_LATE_MS)
    if (names.length > 0) problems.push({ kind: 'answersMissed', names: names.map(([name]) => name) })
    diagnosis.set(nodeId, problems)
  }
  return diagnosis
}

/**
 * Compares two members as leaders; negative when the first is better. The worst problem decides: if the leader is
 * unreachable, nothing commits; with a full disk or a wrong clock, new transactions are refused; without a database,
 * only the branches left behind there wait.
 */
export function compareHealth(a: readonly HealthProblem[] = [], b: readonly HealthProblem[] = []): number {
  return severityOf(a) - severityOf(b)
}

function severityOf(problems: readonly HealthProblem[]): number {
  return problems.reduce((sum, problem) => sum + weightOf(problem), 0)
}

/**
 * Each weight is larger than all smaller ones together, because a fleet has fewer than 1,000 databases and services.
 */
function weightOf(problem: HealthProblem): number {
  switch (problem.kind) {
    case 'unreachable':
    case 'clientsMiss':
      return 1_000_000
    case 'diskFull':
    case 'clockOff':
      return 1_000
    case 'answersMissed':
      return problem.names.length
  }
}

/**
 * When each database or service last answered any member. One that has not answered any member recently is down, so it
 * is left out.
 */
function lastAnswers(reports: ReadonlyMap<NodeId, HealthReport>): ReadonlyMap<string, number> {
  const latest = new Map<string, number>()
  const nowMs = Math.max(...[...reports.values()].map(({ heardMs }) => heardMs))
  for (const report of reports.values())
    for (const name of report.answers.keys())
      latest.set(name, Math.max(latest.get(name) ?? Number.NEGATIVE_INFINITY, answerAt(report, name)))
  return new Map([...latest].filter(([, atMs]) => nowMs - atMs <= ANSWER_LATE_MS))
}

function answerAt({ answers, heardMs }: HealthReport, name: string): number {
  return heardMs - (answers.get(name) ?? Number.POSITIVE_INFINITY)
}

function medianOf(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = (sorted.length - 1) / 2
  return ((sorted[Math.floor(middle)] ?? 0) + (sorted[Math.ceil(middle)] ?? 0)) / 2
}
