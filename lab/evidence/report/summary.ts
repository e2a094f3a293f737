import { sum } from '../../../bench/lib/statistics.ts'
import { missedBy, type Results, shortcomingsOf, verdictOf, violationsOf } from '../results.ts'
import { CHECKS } from '../workloads/checks.ts'
import { count, duration, plural } from './html.ts'

/** The verdict, and its grounds. */
export function headline(results: Results): readonly [verdict: string, grounds: string] {
  const { runs, controls, mutant } = results
  const successes = count(sum(runs.map(({ answers }) => answers.ok)))
  const extent = `${successes} successful calls under ${plural(sum(runs.map(({ faults }) => faults.length)), 'fault')}`
  const verdict = verdictOf(results)
  if (verdict === 'violated')
    return ['Failed', `The checkers found ${plural(sum(runs.map(violationsOf)), 'violation')} in ${extent}.`]
  if (verdict === 'inconclusive')
    return ['Inconclusive', `No violation was found in ${extent}, but that is not a pass.`]
  if (mutant !== undefined) return ['The planted bug was not found', `No violation was found in ${extent}.`]
  return [
    'Passed',
    `No violation was found in ${extent}. The checkers rejected all ${controls.length} controls, which are wrong on purpose.`,
  ]
}

/** Everything that keeps the results from passing. */
export function objections({ runs, controls }: Results): string[] {
  return [
    ...runs.flatMap((run) => {
      const violated = run.checks.filter(({ violations }) => violations > 0)
      const lines = violated.map(
        ({ name, violations }) => `"${CHECKS[name].claim}" has ${plural(violations, 'violation')}.`,
      )
      return [...lines, ...shortcomingsOf(run)].map((line) => `${run.title}: ${line}`)
    }),
    ...controls.flatMap((control) =>
      control.breakdown === undefined
        ? missedBy(control).map((name) => `${control.title}: "${CHECKS[name].claim}" should have failed, and did not.`)
        : `${control.title}: The control broke down: ${control.breakdown}`,
    ),
  ]
}

export function summaryText(results: Results): string {
  return [
    headline(results).join('. '),
    ...objections(results).map((line) => `  ${line}`),
    `Repeat with: ${results.command}`,
  ].join('\n')
}

/** The generated part of docs/reference/evidence.md. */
export function manualSection(results: Results): string {
  const { runs, controls, versions, command, startedAt } = results
  const rows = [...runs, ...controls].map((run) => {
    const figures = [run.answers.ok, run.faults.length, run.inDoubt.length, violationsOf(run)].map(count)
    return `| \`${run.name}\` | ${figures.join(' | ')} |`
  })
  const release = (product: string): string => `${product} ${/^[\d.]+/.exec(versions[product] ?? '')?.[0]}`
  return [
    `**${headline(results)[0]}** on ${startedAt.slice(0, 10)}, in ${duration(results.durationMs)}: \`${command}\``,
    '',
    '| Run | Successes | Faults | In doubt | Violations |',
    '|---|--:|--:|--:|--:|',
    ...rows,
    '',
    `${['Concordat', 'PostgreSQL', 'MariaDB', 'MySQL']
      .filter((name) => name in versions)
      .map(release)
      .join(', ')}; ${versions.Machine}.`,
  ].join('\n')
}
