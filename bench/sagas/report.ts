import { callersText, count, ms, type Report, report, table, times } from '../lib/report.ts'
import type { Rate } from '../lib/samples.ts'
import type { Median } from '../lib/statistics.ts'
import { type Name, TITLES, WORKLOADS, type Workload } from './contender.ts'

/** One workload with so many callers. Concordat is the first contender. */
export interface Line {
  readonly workload: Workload
  readonly callers: number
  readonly contenders: readonly Measured[]
}

interface Measured {
  /** `twoPhase`: Concordat's own transaction. */
  readonly name: Name | 'twoPhase'
  readonly rate: Rate
  readonly cpuMs: number
  /** Concordat's sagas by theirs, of slices that are neighbours. */
  readonly throughput: Median
  readonly cpu: Median
}

const ALL_TITLES = { ...TITLES, twoPhase: 'Concordat, one `transaction()`' }

export function reportSagas(lines: readonly Line[]): Report {
  const head = [
    'saga',
    'callers',
    'system',
    'per second',
    'p50',
    'CPU time',
    'throughput, Concordat / this row',
    'CPU time, Concordat / this row',
  ]
  const rows = lines.flatMap(({ workload, callers, contenders }) =>
    contenders.map(({ name, rate, cpuMs, throughput, cpu }, index) => [
      index === 0 ? WORKLOADS[workload] : '',
      index === 0 ? String(callers) : '',
      ALL_TITLES[name],
      ...[count(rate.perSecond), ms(rate.p50Ms), ms(cpuMs)],
      ...(index === 0 ? ['', ''] : [ratio(throughput), ratio(cpu)]),
    ]),
  )
  return report({ lines }, table(head, rows), [
    'CPU time is per saga, and includes the application, its databases and the server of the system, if it has one.',
    'The figures in parentheses are 95% confidence intervals.',
    ...refusals(lines),
  ])
}

/** Without its interval, if the system did not tell the CPU time of one slice. */
function ratio({ value, low, high }: Median): string {
  if (!Number.isFinite(low + high)) return times(value)
  return `${times(value)} (${low.toFixed(2)} to ${high.toFixed(2)})`
}

/** How long a saga takes that undoes two steps, against one that makes three. */
function refusals(lines: readonly Line[]): readonly string[] {
  const p50Of = (workload: Workload, callers: number): number =>
    lines.find((line) => line.workload === workload && line.callers === callers)!.contenders[0]!.rate.p50Ms
  return lines
    .filter(({ workload }) => workload === 'refused')
    .map(({ callers }) => {
      const share = p50Of('refused', callers) / p50Of('steps', callers)
      return `With ${callersText(callers)}, a saga that compensates takes ${times(share)} as long as one that succeeds.`
    })
}
