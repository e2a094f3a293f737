import { callersTitle, ms, type Report, rateWithRatio, report, table } from '../lib/report.ts'
import { medianRatio } from '../lib/statistics.ts'
import { type Name, PEERS, TITLES } from './contenders.ts'

/** How fast one contender is with a number of callers. */
export interface Speed {
  readonly name: Name
  /** Unique among the contenders. */
  readonly title: string
  readonly callers: number
  /** The median of `rates`. */
  readonly perSecond: number
  /** Transfers per second in each round. */
  readonly rates: readonly number[]
  /** CPU time of one transfer; NaN where the system does not report it. */
  readonly cpuMs: { readonly application: number; readonly databases: number; readonly coordinators: number }
}

/** One contender's speeds, with the fewest callers first. */
type Row = readonly [Speed, ...Speed[]]

const PARTS = [
  ['application', 'application'],
  ['databases', 'both databases'],
  ['coordinators', 'all coordinators'],
] as const

/** The tables of the benchmark. */
export function reportPeers(speeds: readonly Speed[]): Report {
  const sorted = speeds.toSorted((a, b) => a.callers - b.callers)
  const titles = [...new Set(sorted.map(({ title }) => title))]
  const rows = titles.map((title) => sorted.filter((speed) => speed.title === title) as unknown as Row)
  const columns = rows[0]!.map(({ callers }) => callersTitle(callers))
  const peers = rows.filter(([{ name }]) => PEERS.includes(name))
  const references = peers.length > 0 ? peers : rows.slice(0, 1)
  const reference = references.length > 1 ? 'the faster of Narayana and Atomikos' : `"${references[0]![0].title}"`
  const speedTable = (shown: readonly Row[]): string =>
    table(
      ['transfers per second', ...columns],
      shown.map((row) => speedCells(row, references)),
    )
  const note = [`The figures in parentheses are the ratio to ${reference}, and its 95% confidence interval.`]
  const cpuTable = table(['CPU time per transfer', ...columns], rows.flatMap(cpuRows))
  // The page leaves out the rows of a second Node.js, and explains the usual ratios itself.
  const short = speedTable(rows.filter(([{ name, title }]) => title === TITLES[name]))
  const summary = references.length > 1 ? short : report({}, short, note).text
  return { ...report({ speeds }, speedTable(rows), note, cpuTable), summary }
}

function speedCells(row: Row, references: readonly Row[]): readonly string[] {
  const cells = row.map(({ perSecond, rates }, column) => {
    const fastest = references
      .map((reference) => reference[column]!)
      .reduce((a, b) => (a.perSecond >= b.perSecond ? a : b))
    return rateWithRatio(perSecond, medianRatio(rates, fastest.rates))
  })
  return [row[0].title, ...cells]
}

function cpuRows(row: Row): readonly (readonly string[])[] {
  const [{ name, title }] = row
  return PARTS.filter(([part]) => part !== 'coordinators' || name === 'fleet').map(([part, partTitle]) => [
    `${title}: ${partTitle}`,
    ...row.map(({ cpuMs }) => ms(cpuMs[part])),
  ])
}
