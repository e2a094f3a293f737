import { count, ms, type Report, report, table, times } from '../lib/report.ts'
import { median } from '../lib/statistics.ts'
import { NAMES, type Name, PEERS, TITLES } from './contenders.ts'
import type { Held } from './locks.ts'

/** How fast one contender is with so many callers. */
export interface Speed {
  readonly name: Name
  readonly callers: number
  readonly perSecond: number
  /** CPU time of one transfer; not numbers where the system does not tell. */
  readonly cpuMs: { readonly application: number; readonly databases: number; readonly coordinators: number }
}

/** How long locks stayed after each kill of one process. */
export interface Locks {
  readonly name: Name
  readonly killed: string
  readonly held: readonly Held[]
}

/** The tables of the benchmark. */
export function reportPeers(measured: readonly Speed[], locks: readonly Locks[]): Report {
  const speeds = new Speeds(measured)
  return report(
    { speeds: measured, locks },
    speedTable(speeds),
    ['The figures in parentheses are relative to the faster of Narayana and Atomikos.'],
    cpuTable(speeds),
    lockTable(locks),
  )
}

/** All speeds, with what the tables need to find in them. */
class Speeds {
  readonly callers: readonly number[]
  readonly #speeds: readonly Speed[]

  constructor(speeds: readonly Speed[]) {
    this.#speeds = speeds
    this.callers = [...new Set(speeds.map((speed) => speed.callers))].sort((a, b) => a - b)
  }

  get titles(): readonly string[] {
    return this.callers.map((number) => (number === 1 ? '1 caller' : `${number} callers`))
  }

  of(name: Name, callers: number): Speed {
    return this.#speeds.find((speed) => speed.name === name && speed.callers === callers)!
  }

  /** Against the faster one of the other transaction managers. */
  againstPeers(name: Name, callers: number): number {
    return this.of(name, callers).perSecond / Math.max(...PEERS.map((peer) => this.of(peer, callers).perSecond))
  }
}

function speedTable(speeds: Speeds): string {
  const rows = NAMES.map((name) => [
    TITLES[name],
    ...speeds.callers.map((callers) => {
      return `${count(speeds.of(name, callers).perSecond)} (${times(speeds.againstPeers(name, callers))})`
    }),
  ])
  return table(['transfers per second', ...speeds.titles], rows)
}

function cpuTable(speeds: Speeds): string {
  const parts = [
    ['application', 'application'],
    ['databases', 'both databases'],
    ['coordinators', 'all coordinators'],
  ] as const
  const rows = NAMES.flatMap((name) =>
    parts
      .filter(([part]) => part !== 'coordinators' || name === 'fleet')
      .map(([part, title]) => [
        `${TITLES[name]}: ${title}`,
        ...speeds.callers.map((callers) => ms(speeds.of(name, callers).cpuMs[part])),
      ]),
  )
  return table(['CPU time per transfer', ...speeds.titles], rows)
}

function lockTable(locks: readonly Locks[]): string {
  const rows = locks.map(({ name, killed, held }) => {
    const middle = median(held.map(({ heldMs }) => heldMs)).value
    const longest = Math.max(...held.map(({ heldMs }) => heldMs))
    // A wait that was given up is the longest there is.
    const bounded = (value: number): string =>
      held.some(({ heldMs, isFree }) => !isFree && heldMs <= value) ? `more than ${ms(value)}` : ms(value)
    return [TITLES[name], killed, String(held.length), bounded(middle), bounded(longest)]
  })
  return table(['locks held after `kill -9`', 'process killed', 'kills', 'median', 'max'], rows)
}
