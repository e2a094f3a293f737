import uPlot from 'uplot'
import type { Charts } from '../model/charts.ts'
import { formatClock } from '../model/format.ts'
import { type ChartPlan, chartPlans } from './charts.tsx'

const HEIGHT = 170
const FONT = '11px Inter, system-ui, sans-serif'

const plots = new WeakMap<Element, uPlot>()
let shown: Charts

/** Draws the charts into the frames that `ChartCards` has rendered, or updates them. */
export function drawCharts(charts: Charts, hasFleet: boolean): void {
  shown = charts
  const { fromMs, stepMs, series } = charts
  const seconds = series.commits.map((_, at) => (fromMs + (at + 1) * stepMs) / 1_000)
  for (const [at, element] of [...document.querySelectorAll<HTMLElement>('.plot')].entries()) {
    const plan = chartPlans(hasFleet)[at]!
    const data: uPlot.AlignedData = [seconds, ...plan.series.map(([name]) => [...series[name]])]
    if (plots.has(element)) plots.get(element)!.setData(data)
    else plots.set(element, create(element, plan, data))
  }
}

/** A canvas can't use `light-dark()`, so the browser resolves a class's colour first. */
function colourOf(name: string, alpha = 1): string {
  const probe = document.body.appendChild(document.createElement('i'))
  probe.className = `ink ${name}`
  const [red, green, blue] = getComputedStyle(probe).color.match(/[\d.]+/g)!
  probe.remove()
  return `rgb(${red} ${green} ${blue} / ${alpha})`
}

function create(element: HTMLElement, { series, format, topMin }: ChartPlan, data: uPlot.AlignedData): uPlot {
  const axis = { font: FONT, stroke: () => colourOf('axis'), ticks: { show: false } }
  const tip = document.createElement('div')
  tip.className = 'tip'
  tip.hidden = true
  const plot = new uPlot(
    {
      width: element.clientWidth,
      height: HEIGHT,
      padding: [8, 26, 0, 0],
      tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1_000), 'Etc/UTC'),
      legend: { show: false },
      cursor: { y: false, drag: { x: false, y: false }, points: { size: 6 } },
      scales: { y: { range: (_, __, max) => [0, Math.max(topMin, (max ?? 0) * 1.1)] } },
      axes: [
        {
          ...axis,
          size: 24,
          space: 70,
          grid: { show: false },
          values: (_, ticks, __, ___, step) =>
            ticks.map((each) => formatClock(each * 1_000).slice(0, step < 60 ? 8 : 5)),
        },
        {
          ...axis,
          size: 50,
          space: 36,
          grid: { stroke: () => colourOf('axis', 0.18), width: 1 },
          values: (_, ticks) => ticks.map((each) => (each === 0 ? '0' : format(each))),
        },
      ],
      series: [
        {},
        ...series.map(([name]) => ({
          stroke: () => colourOf(name),
          fill: () => colourOf(name, 0.1),
          width: 1.5,
          // A value between two gaps has no line.
          points: { show: false, size: 3, filter: isolatedPoints, fill: () => colourOf(name) },
        })),
      ],
      hooks: {
        drawAxes: [markElections],
        setCursor: [
          ({ cursor: { idx, left = 0 }, data: values, over }) => {
            tip.hidden = idx == null
            if (idx == null) return
            const lines = series.map(([, label], at) => {
              const value = values[at + 1]![idx]
              return `${label}: ${value == null ? 'no data' : format(value)}`
            })
            const endMs = values[0][idx]! * 1_000
            const elected = shown.elections.find(({ atMs }) => Math.abs(atMs - endMs) <= shown.stepMs)
            const leader = elected === undefined ? [] : [`New leader: node ${elected.node}`]
            tip.textContent = [`${formatClock(endMs)} UTC`, ...lines, ...leader].join('\n')
            tip.classList.toggle('left', left > over.clientWidth / 2)
          },
        ],
      },
    },
    data,
    element,
  )
  plot.over.append(tip)
  new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height: HEIGHT })).observe(element)
  matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => plot.redraw())
  return plot
}

function isolatedPoints({ data }: uPlot, series: number): number[] {
  const values = Array.from(data[series] as (number | null)[])
  return values.flatMap((value, at) => (value !== null && values[at - 1] == null && values[at + 1] == null ? at : []))
}

function markElections(plot: uPlot): void {
  const { ctx, bbox } = plot
  ctx.save()
  ctx.strokeStyle = colourOf('election', shown.elections.length > 20 ? 0.3 : 0.8)
  ctx.lineWidth = devicePixelRatio
  ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio])
  ctx.beginPath()
  for (const { atMs } of shown.elections) {
    const x = Math.round(plot.valToPos(atMs / 1_000, 'x', true)) + 0.5
    if (x < bbox.left || x > bbox.left + bbox.width) continue
    ctx.moveTo(x, bbox.top)
    ctx.lineTo(x, bbox.top + bbox.height)
  }
  ctx.stroke()
  ctx.restore()
}
