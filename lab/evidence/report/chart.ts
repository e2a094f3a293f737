import { FAULTS, type FaultKind } from '../faults/plan.ts'
import type { RunResult } from '../results.ts'
import type { Point } from '../timeline.ts'
import { type Content, count, duration, type Html, html } from './html.ts'

const WIDTH = 960
const LEFT = 150
const RIGHT = WIDTH - 12
const LANE = 15
const GAP = 18
const HEIGHTS = { latency: 190, rate: 56, inDoubt: 36 }
/** The latency axis runs from 1 ms to at least 10 s. Faster calls are drawn at its foot. */
const DECADES_MIN = 4
const TICKS_MAX = 12
const TICKS_S = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_200]

const round = (value: number): number => Math.round(value * 10) / 10

/** A part of the chart. All parts share the time axis. */
interface Panel {
  readonly top: number
  readonly bottom: number
  x(ms: number): number
}

/** The faults, the latency of each call, the throughput and the branches in doubt, over time. */
export function chart(run: RunResult): Html {
  const x = (ms: number): number =>
    round(LEFT + ((RIGHT - LEFT) * Math.min(ms, run.durationMs)) / Math.max(1, run.durationMs))
  const below = (top: number, height: number): Panel => ({ top, bottom: top + height, x })
  const kinds = (Object.keys(FAULTS) as FaultKind[]).filter((kind) => run.faults.some((fault) => fault.kind === kind))
  const lanes = below(2, kinds.length * LANE)
  const latency = below(lanes.bottom + GAP, HEIGHTS.latency)
  const rate = below(latency.bottom + GAP, HEIGHTS.rate)
  const inDoubt = below(rate.bottom + GAP, HEIGHTS.inDoubt)
  return html`<figure><div class="wide"><svg viewBox="0 0 ${WIDTH} ${inDoubt.bottom + 24}" role="img" aria-label="Timeline: ${run.title}">
${faultLanes(run, kinds, lanes, inDoubt.bottom)}${latencies(run, latency)}${throughput(run, rate)}${branches(run, inDoubt)}${timeAxis(run, inDoubt)}
</svg></div><figcaption>Each mark is a call, at the time when it began: <span class="key ok">●</span> succeeded,
<span class="key fail">×</span> failed, <span class="key unknown">◆</span> outcome unknown. Marks that would cover each other are drawn once.
Shaded times have a fault.</figcaption></figure>`
}

const label = (y: number, text: string): Html =>
  html`<text x="${LEFT - 8}" y="${round(y + 4)}" text-anchor="end">${text}</text>`
const rule = (y: number): Html => html`<path class="grid" d="M${LEFT} ${round(y)}H${RIGHT}"/>`
const title = ({ top, bottom }: Panel, text: string): Html =>
  html`<text class="title" x="0" y="${(top + bottom) / 2 + 4}">${text}</text>`

function faultLanes(
  { faults }: RunResult,
  kinds: readonly FaultKind[],
  { top, x }: Panel,
  chartBottom: number,
): Content {
  const middleOf = (kind: FaultKind): number => top + (kinds.indexOf(kind) + 0.5) * LANE
  return [
    kinds.map((kind) => [label(middleOf(kind), FAULTS[kind]), rule(middleOf(kind))]),
    faults.map(({ kind, what, fromMs, toMs }) => {
      const [place, y] = [html`x="${x(fromMs)}" width="${round(Math.max(2, x(toMs) - x(fromMs)))}"`, middleOf(kind) - 5]
      return html`<rect class="band" ${place} y="${y}" height="${chartBottom - y}"/>
<rect class="fault" ${place} y="${y}" height="10"><title>${what}, ${duration(toMs - fromMs)}</title></rect>`
    }),
  ]
}

function latencies({ timeline: { points } }: RunResult, panel: Panel): Content {
  const slowestMs = Object.values(points)
    .flat()
    .reduce((max, [, ms]) => Math.max(max, ms), 1)
  const decades = Math.max(DECADES_MIN, Math.log10(slowestMs) + 0.1)
  const y = (ms: number): number => round(panel.bottom - (Math.log10(Math.max(1, ms)) / decades) * HEIGHTS.latency)
  const path = (name: string, all: readonly Point[], shape: string): Html =>
    html`<path class="${name}" d="${all.map(([atMs, ms]) => `M${panel.x(atMs)} ${y(ms)}${shape}`).join('')}"/>`
  const levels = Array.from({ length: Math.floor(decades) + 1 }, (_, decade) => 10 ** decade)
  return [
    title(panel, 'latency'),
    levels.map((ms) => [rule(y(ms)), label(y(ms), ms < 1_000 ? `${ms} ms` : `${ms / 1_000} s`)]),
    path('fail', points.fail, 'm-1.5-1.5l3 3m0-3l-3 3'),
    path('ok', points.ok, 'h0'),
    path('unknown', points.unknown, 'm0-4l4 4-4 4-4-4z'),
  ]
}

function throughput({ timeline: { successes, bucketMs } }: RunResult, panel: Panel): Content {
  const steps = successes.map((calls, at): Point => [at * bucketMs, Math.round((calls * 1_000) / bucketMs)])
  return area('successes/s', 'rate', steps, panel)
}

function branches({ inDoubt }: RunResult, panel: Panel): Content {
  const changes = inDoubt.flatMap(([fromMs, toMs]): Point[] => [
    [fromMs, 1],
    [toMs, -1],
  ])
  let open = 0
  const steps = changes
    .sort((a, b) => a[0] - b[0] || a[1] - b[1])
    .map(([ms, change]): Point => {
      open += change
      return [ms, open]
    })
  return area('in doubt', 'doubt', steps, panel)
}

/** @param steps each value holds until the next time */
function area(name: string, style: string, steps: readonly Point[], panel: Panel): Content {
  const { top, bottom, x } = panel
  const max = steps.reduce((most, [, value]) => Math.max(most, value), 1)
  const outline = steps.map(([ms, value]) => `H${x(ms)}V${round(bottom - ((bottom - top) * value) / max)}`).join('')
  return [
    [title(panel, name), rule(top), label(top, count(max)), rule(bottom), label(bottom, '0')],
    html`<path class="${style}" d="M${LEFT} ${bottom}${outline}H${RIGHT}V${bottom}z"/>`,
  ]
}

function timeAxis({ durationMs }: RunResult, { bottom, x }: Panel): Content {
  const stepS = TICKS_S.find((seconds) => durationMs / 1_000 / seconds <= TICKS_MAX) ?? 3_600
  return Array.from({ length: Math.floor(durationMs / 1_000 / stepS) + 1 }, (_, at) => {
    const place = x(at * stepS * 1_000)
    const anchor = place > RIGHT - 10 ? 'end' : 'middle'
    return html`<path class="grid" d="M${place} ${bottom}v5"/><text x="${place}" y="${bottom + 18}" text-anchor="${anchor}">${at * stepS} s</text>`
  })
}
