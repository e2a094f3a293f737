import type { Rate } from './samples.ts'
import type { Median } from './statistics.ts'

/** What one benchmark found. */
export interface Report {
  /** Markdown for the terminal. */
  readonly text: string
  /** The shorter form for docs/reference/benchmarks.md. Default: `text`. */
  readonly summary?: string
  /** The same for machines. */
  readonly figures: object
}

/** A report of tables and lists, with an empty line between them. */
export function report(figures: object, ...blocks: readonly (string | readonly string[])[]): Report {
  const texts = blocks.map((block) => (typeof block === 'string' ? block : block.map((note) => `- ${note}`).join('\n')))
  return { text: texts.join('\n\n'), figures }
}

/** A Markdown table that is also readable as it stands. The first column is left-aligned, the others right. */
export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const widths = head.map((title, column) => Math.max(title.length, ...rows.map((row) => row[column]?.length ?? 0)))
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => (column === 0 ? cell.padEnd(widths[column]!) : cell.padStart(widths[column]!))).join(' | ')} |`
  const rule = widths.map((width, column) => (column === 0 ? '-'.repeat(width) : `${'-'.repeat(width - 1)}:`))
  return [line(head), line(rule), ...rows.map(line)].join('\n')
}

/** 1234567.8 → `1,234,568`. */
export function count(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

/** A duration with three significant digits; from a second on in seconds, because 5.28e+3 ms is hard to read. */
export function ms(value: number): string {
  return value < 999.5 ? `${value.toPrecision(3)} ms` : `${(value / 1_000).toPrecision(3)} s`
}

/** `×` with two decimals. */
export function times(value: number): string {
  return `${value.toFixed(2)} ×`
}

/** Tells the reader at the terminal what goes on. */
export function progress(text: string): void {
  console.error(`bench: ${text}`)
}

/** Per second, p50 and p99. */
export function cells({ perSecond, p50Ms, p99Ms }: Rate): readonly string[] {
  return [count(perSecond), ms(p50Ms), ms(p99Ms)]
}

/** A ratio with its interval. */
export function interval({ value, low, high }: Median): string {
  return `${value.toFixed(3)} (${low.toFixed(3)} to ${high.toFixed(3)})`
}

/** A rate, followed by its ratio to a baseline and the interval of that ratio. */
export function rateWithRatio(perSecond: number, { value, low, high }: Median, digits = 2): string {
  const range = low === high ? '' : `, ${low.toFixed(digits)}–${high.toFixed(digits)}`
  return `${count(perSecond)} (${value.toFixed(digits)}×${range})`
}

/** The title of a column. */
export function callersTitle(callers: number): string {
  return callers === 1 ? '1 caller' : `${callers} callers`
}

export function callersText(callers: number): string {
  return callers === 1 ? 'one caller' : `${callers} callers`
}
