import type { Charts, SeriesName } from '../model/charts.ts'
import { formatCount, formatMs } from '../model/format.ts'
import { Segments } from './components.tsx'
import { usePage } from './context.ts'

export interface ChartPlan {
  readonly title: string
  /** The name of each series is also its CSS class, which gives it a colour. */
  readonly series: readonly (readonly [name: SeriesName, label: string])[]
  readonly format: (value: number) => string
  /** The lowest top of the scale, so that noise does not look like a peak. */
  readonly topMin: number
}

const rate = (value: number): string => formatCount(value < 10 ? Number(value.toFixed(1)) : Math.round(value))

const PLANS = {
  decisions: {
    title: 'Decisions per second',
    series: [
      ['commits', 'Commits'],
      ['aborts', 'Aborts'],
    ],
    format: rate,
    topMin: 2,
  },
  commits: { title: 'Commits per second', series: [['commits', 'Commits']], format: rate, topMin: 2 },
  latency: {
    title: 'Decision latency',
    series: [
      ['p50', 'p50'],
      ['p99', 'p99'],
    ],
    format: formatMs,
    topMin: 2,
  },
  oldest: { title: 'Oldest branch in doubt', series: [['oldest', 'Age']], format: formatMs, topMin: 1_000 },
} as const satisfies Record<string, ChartPlan>

export function chartPlans(hasFleet: boolean): readonly ChartPlan[] {
  return hasFleet ? [PLANS.decisions, PLANS.latency, PLANS.oldest] : [PLANS.commits, PLANS.oldest]
}

/** The frames of the charts. The page's script draws them; see plots.ts. */
export function ChartCards({ charts: { range, series, elections } }: { readonly charts: Charts }) {
  const { hasFleet } = usePage().frame
  return (
    <section aria-label="Charts">
      <div class="section-head">
        <h2>Activity</h2>
        {elections.length > 0 && <span class="key election">Leader change</span>}
        <Segments
          label="Period of the charts"
          links={[
            { text: '5 min', path: '?range=5m', isCurrent: range === '5m' },
            { text: '1 hour', path: '', isCurrent: range === '1h' },
          ]}
        />
      </div>
      <div class="charts">
        {chartPlans(hasFleet).map(({ title, series: shown, format }) => {
          const peaks = shown.map(
            ([name, label]) => `${label} at most ${format(Math.max(0, ...series[name].map(Number)))}`,
          )
          return (
            <figure key={title} class="card">
              <figcaption>
                <h3>{title}</h3>
                {shown.length > 1 &&
                  shown.map(([name, label]) => (
                    <span key={name} class={`key ${name}`}>
                      {label}
                    </span>
                  ))}
              </figcaption>
              <div class="plot scripted" role="img" aria-label={peaks.join(', ')} />
              <p class="unscripted quiet">{peaks.join(', ')}</p>
            </figure>
          )
        })}
      </div>
    </section>
  )
}
