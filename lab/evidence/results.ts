import type { Spread } from '../../bench/lib/statistics.ts'
import type { InjectedFault } from './faults/inject.ts'
import { FAULTS, type FaultKind } from './faults/plan.ts'
import type { Answer } from './journal.ts'
import type { Span } from './system/in-doubt.ts'
import type { Timeline } from './timeline.ts'
import { type Audit, CHECKS, type CheckName } from './workloads/checks.ts'

/** What a run has measured. */
export interface RunResult extends Audit {
  readonly name: string
  readonly title: string
  readonly description: string
  readonly seed: number
  readonly durationMs: number
  readonly answers: Readonly<Record<Answer, number>>
  /** By frequency. */
  readonly errors: readonly (readonly [error: string, count: number])[]
  /** Of the successful calls. */
  readonly latency: Spread
  readonly faults: readonly (InjectedFault & { readonly longestGapMs: number })[]
  readonly inDoubt: readonly Span[]
  readonly timeline: Timeline
  /** What the run must have done to count. */
  readonly required: { readonly successes: number; readonly faults: readonly FaultKind[] }
  /** Why the run ended early. */
  readonly breakdown: string | undefined
}

export const CONTROL_ATTEMPTS_MAX = 6

export interface ControlResult extends RunResult {
  readonly mustFail: readonly CheckName[]
  /** A control is repeated with more faults if a checker has found nothing. This is the last attempt. */
  readonly attempt: number
}

export interface Results {
  readonly command: string
  readonly startedAt: string
  readonly durationMs: number
  readonly applications: number
  readonly rate: number
  readonly mutant: { readonly name: string; readonly mistake: string } | undefined
  /** The runs that were not asked for. */
  readonly omitted: readonly string[]
  readonly versions: Readonly<Record<string, string>>
  readonly runs: readonly RunResult[]
  readonly controls: readonly ControlResult[]
}

export type Verdict = 'passed' | 'violated' | 'inconclusive'

export const violationsOf = ({ checks }: Audit): number => checks.reduce((sum, { violations }) => sum + violations, 0)

/** Why a run without violations still proves nothing. */
export function shortcomingsOf({ answers, faults, checks, required, breakdown }: RunResult): string[] {
  const missing = required.faults.filter((kind) => !faults.some((fault) => fault.kind === kind && fault.hasHit))
  return [
    ...(breakdown === undefined ? [] : [`The run broke down: ${breakdown}`]),
    ...(answers.ok < required.successes
      ? [`Only ${answers.ok} calls succeeded, and ${required.successes} are required.`]
      : []),
    ...missing.map((kind) => `No fault of the kind "${FAULTS[kind]}" hit a commit.`),
    ...checks
      .filter(({ examined }) => examined === 0)
      .map(({ name }) => `There were no ${CHECKS[name].unit} to check.`),
  ]
}

export function verdictOfRun(run: RunResult): Verdict {
  if (violationsOf(run) > 0) return 'violated'
  return shortcomingsOf(run).length > 0 ? 'inconclusive' : 'passed'
}

/** The checkers that should have rejected a control, and did not. A control that broke down proves nothing about any. */
export function missedBy({ mustFail, checks, breakdown }: ControlResult): CheckName[] {
  const hasFailed = (name: CheckName): boolean => checks.some((check) => check.name === name && check.violations > 0)
  return mustFail.filter((name) => breakdown !== undefined || !hasFailed(name))
}

export function verdictOf({ runs, controls }: Pick<Results, 'runs' | 'controls'>): Verdict {
  const verdicts = runs.map(verdictOfRun)
  if (verdicts.includes('violated')) return 'violated'
  const isProven = runs.length > 0 && !verdicts.includes('inconclusive') && controls.flatMap(missedBy).length === 0
  return isProven ? 'passed' : 'inconclusive'
}
