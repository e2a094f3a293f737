import { stdoutColors } from '../base/terminal.ts'
import type { NodeStatus } from '../coordinator/admin-api/index.ts'
import { describeKills, formatCount } from './format.ts'
import type { Statistics } from './statistics.ts'

export interface FleetState {
  readonly addresses: readonly string[]
  readonly statuses: readonly (NodeStatus | undefined)[]
}

/** What the view shows; updated several times a second. */
export interface DemoState {
  readonly described: readonly string[]
  /** The link that signs a browser in. */
  readonly console: string | undefined
  /** Undefined with a deciding database. */
  readonly fleet: FleetState | undefined
  readonly applications: readonly string[]
  readonly statistics: Statistics
  readonly inDoubt: number
  /** How long the prepared branches of the last killed replica remained. */
  readonly locksFreeMs: number | undefined
  readonly elapsedMs: number
  readonly totalMs: number | undefined
  /** True when bookings have stopped and the audit runs. */
  readonly ending: boolean
}

/** The number of events to keep. A terminal shows as many of the newest ones as fit. */
const EVENTS_KEPT = 50
const EVENTS_SHOWN_MAX = 14
/** The width of the labels on the left. */
const MARGIN = 14
/** Shows the cursor and leaves the alternate screen. */
export const SHOW_MAIN_SCREEN = '\x1b[?25h\x1b[?1049l'
const BARS = ' ▁▂▃▄▅▆▇█'

/** The progress display: a live page on a terminal, plain lines elsewhere. */
export interface View {
  say(line: string): void
  draw(state: DemoState): void
  close(): void
}

/** A page that is redrawn in place. */
export class TerminalView implements View {
  readonly #output: NodeJS.WriteStream
  readonly #events: string[] = []
  #drawn = false

  constructor(output: NodeJS.WriteStream) {
    this.#output = output
  }

  say(line: string): void {
    const time = new Date().toTimeString().slice(0, 8)
    this.#events.push(
      `${stdoutColors.dim(time.padEnd(MARGIN))}${line.startsWith('kill -9') ? stdoutColors.red(line) : line}`,
    )
    if (this.#events.length > EVENTS_KEPT) this.#events.shift()
    if (!this.#drawn) this.#output.write(`${line} …\n`)
  }

  draw(state: DemoState): void {
    // The alternate screen leaves the user's scroll-back unchanged.
    if (!this.#drawn) this.#output.write('\x1b[?1049h\x1b[?25l')
    this.#drawn = true
    const width = Math.max(40, this.#output.columns ?? 80)
    const height = Math.max(10, this.#output.rows ?? 24)
    const lines = renderScreen(state, this.#events, width, height).map((line) => `${clip(line, width)}\x1b[K`)
    this.#output.write(`\x1b[H${lines.slice(0, height).join('\n')}\x1b[J`)
  }

  close(): void {
    if (this.#drawn) this.#output.write(SHOW_MAIN_SCREEN)
    this.#drawn = false
  }
}

/** One line every few seconds, for logs and pipes. */
export class LineView implements View {
  readonly #output: NodeJS.WritableStream
  #lastMs = Number.NEGATIVE_INFINITY

  constructor(output: NodeJS.WritableStream) {
    this.#output = output
  }

  say(line: string): void {
    this.#output.write(`${line}\n`)
  }

  draw({ statistics, inDoubt, elapsedMs, fleet }: DemoState): void {
    if (elapsedMs - this.#lastMs < 5_000) return
    this.#lastMs = elapsedMs
    const leader = fleet?.statuses.find((status) => status?.serving)
    this.say(
      `${Math.round(elapsedMs / 1_000)} s: ${statistics.committed} committed, ${statistics.aborted} aborted, ${statistics.unknown} unknown, ` +
        `${inDoubt} prepared now${fleet === undefined ? '' : `, leader ${leader?.node ?? 'none'}`}`,
    )
  }

  close(): void {}
}

/** The whole page in at most `height` lines. If it does not fit, older events are left out. */
export function renderScreen(
  state: DemoState,
  events: readonly string[],
  width: number,
  height: number,
): readonly string[] {
  const page = [
    title(state, width),
    '',
    ...coordinatorLines(state.fleet),
    ...labelled('Console', state.console === undefined ? [] : [state.console]),
    '',
    ...labelled('Companies', state.described),
    '',
    ...labelled('Bookings', bookingLines(state, width)),
    ...labelled('Sagas', [sagaLine(state)]),
    ...labelled('Killed', [killLine(state)]),
    ...labelled('Applications', [state.applications.join(' ')]),
    '',
  ]
  const footer = state.ending
    ? 'ending: the companies are audited …'
    : 'q or Ctrl-C: end, audit the companies, clean up'
  const room = Math.min(EVENTS_SHOWN_MAX, Math.max(0, height - page.length - 1))
  const shown = room === 0 ? [] : events.slice(-room)
  const blank = page.length + shown.length + 2 <= height ? [''] : []
  return [...page, ...shown, ...blank, stdoutColors.dim(footer)]
}

function title({ elapsedMs, totalMs, fleet }: DemoState, width: number): string {
  const text = `every trip with ${fleet === undefined ? 'both' : 'all five'} companies, or with none`
  const time = `${Math.round(elapsedMs / 1_000)} s${totalMs === undefined ? '' : ` of ${Math.round(totalMs / 1_000)} s`}`
  const gap = Math.max(2, Math.min(width, 100) - MARGIN - 2 - text.length - time.length)
  return `${stdoutColors.bold('concordat demo')}  ${text}${' '.repeat(gap)}${stdoutColors.dim(time)}`
}

/** Puts a bold label to the left of the first line, and aligns the other lines. */
function labelled(label: string, lines: readonly string[]): readonly string[] {
  return lines.map(
    (line, index) => `${index === 0 ? stdoutColors.bold(label.padEnd(MARGIN)) : ' '.repeat(MARGIN)}${line}`,
  )
}

function coordinatorLines(fleet: FleetState | undefined): readonly string[] {
  if (fleet === undefined) return labelled('Coordinators', ['none: each decision is a row in the database of flights'])
  const head = `${'address'.padEnd(20)}role      term    applied      log   memory`
  return [
    ...labelled('Coordinators', [stdoutColors.dim(head)]),
    ...fleet.addresses.map((address, index) => row(index + 1, address, fleet.statuses[index])),
  ]
}

function row(id: number, address: string, status: NodeStatus | undefined): string {
  const name = `${' '.repeat(MARGIN)}${id}  ${address.padEnd(17)}`
  if (status === undefined) return `${name}${stdoutColors.red('down')}`
  return [
    `${name}${describeRole(status)}`,
    String(status.term).padStart(4),
    formatCount(status.lastApplied).padStart(9),
    megabytes(status.log.bytesOnDisk).padStart(7),
    megabytes(status.residentBytes).padStart(7),
  ].join('  ')
}

function describeRole({ serving, role }: NodeStatus): string {
  if (serving) return stdoutColors.green('leader  ')
  return role === 'follower' ? 'follower' : stdoutColors.yellow('electing')
}

function bookingLines({ statistics, inDoubt, fleet }: DemoState, width: number): readonly string[] {
  const faults = statistics.aborted - statistics.refused
  // The current second is incomplete and would look like a collapse.
  const bars = statistics.perSecond.slice(0, -1).slice(-Math.max(10, width - MARGIN - 20))
  return [
    `${stdoutColors.green(`${formatCount(statistics.committed)} committed`)}   ${formatCount(statistics.refused)} refused ${stdoutColors.dim(fleet === undefined ? '(taken)' : '(taken, or no money)')}`,
    `${faults === 0 ? '0 aborted' : stdoutColors.yellow(`${formatCount(faults)} aborted`)}   ${statistics.unknown} unknown   ${stdoutColors.magenta(`${inDoubt} prepared now`)}`,
    bars.length === 0 ? '' : `${stdoutColors.cyan(sparkline(bars))}  ${formatCount(bars.at(-1)!)} a second`,
  ]
}

function sagaLine({ statistics: { inSteps, undone }, fleet }: DemoState): string {
  const booked = stdoutColors.green(`${formatCount(inSteps)} booked in steps`)
  const note = fleet === undefined ? '(seat or room taken)' : '(paid by card, which is in no transaction)'
  return `${booked}   ${formatCount(undone)} undone ${stdoutColors.dim(note)}`
}

function killLine({ statistics: { kills, unavailableMs }, locksFreeMs }: DemoState): string {
  const last = unavailableMs.at(-1)
  const text = describeKills(kills)
  if (locksFreeMs !== undefined) return `${text}; the last locks were free after ${Math.round(locksFreeMs)} ms`
  return last === undefined ? text : `${text}; no commit for ${Math.round(last)} ms after the last leader`
}

function megabytes(bytes: number): string {
  return `${Math.round(bytes / 1e6)} MB`
}

function sparkline(values: readonly number[]): string {
  const top = Math.max(1, ...values)
  return values.map((value) => BARS[Math.ceil((value / top) * (BARS.length - 1))]).join('')
}

/** Cuts a line to `width` visible characters. Colour codes have no width. */
function clip(line: string, width: number): string {
  let visible = 0
  // biome-ignore lint/suspicious/noControlCharactersInRegex: the escape character begins a colour code
  return line.replace(/(\x1b\[[0-9;]*m)|(.)/gu, (whole, code: string | undefined) => {
    if (code !== undefined) return whole
    return ++visible <= width ? whole : ''
  })
}
