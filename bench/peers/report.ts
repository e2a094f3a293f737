import { count, goal, ms, type Report, report, table, times } from '../lib/report.ts'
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

/** The two tables of the benchmark. */
export function reportPeers(measured: readonly Speed[], locks: readonly Locks[]): Report {
  const speeds = new Speeds(measured)
  return report(
    { speeds: measured, locks },
    speedTable(speeds),
    ['Transfers a second. In brackets: against the faster one of Narayana and Atomikos.'],
    cpuTable(speeds),
    ['CPU time of one transfer.', ...goals(speeds)],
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
  return table(['transfers', ...speeds.titles], rows)
}

function cpuTable(speeds: Speeds): string {
  const parts = [
    ['application', 'the application'],
    ['databases', 'the two databases'],
    ['coordinators', 'the three coordinators'],
  ] as const
  const rows = NAMES.flatMap((name) =>
    parts
      .filter(([part]) => part !== 'coordinators' || name === 'fleet')
      .map(([part, title]) => [
        `${TITLES[name]}: ${title}`,
        ...speeds.callers.map((callers) => ms(speeds.of(name, callers).cpuMs[part])),
      ]),
  )
  return table(['CPU', ...speeds.titles], rows)
}

/** What the project wants to reach, with 1, 8 and 32 callers. */
function goals(speeds: Speeds): readonly string[] {
  const { callers } = speeds
  const against = (name: Name, wanted: readonly number[]): boolean =>
    callers.every((number, at) => speeds.againstPeers(name, number) >= (wanted[at] ?? 1))
  const [few = 1, many = 32] = [callers[0], callers.at(-1)]
  const own = (number: number): number => speeds.of('fleet', number).cpuMs.coordinators
  const application = (name: Name): number => speeds.of(name, many).cpuMs.application
  return [
    goal('embedded at least 1.1 × the fastest peer', against('embedded', [1.1, 1.1, 1.1])),
    goal('three coordinators at least 0.85, 0.9 and 1 × the fastest peer', against('fleet', [0.85, 0.9, 1])),
    goal(
      `the coordinators take at most 1 ms of CPU with one caller, 0.35 ms with ${many}`,
      own(few) <= 1 && own(many) <= 0.35,
    ),
    goal(
      `the application takes at most 1.2 × the CPU of the one by hand with ${many} callers (${times(application('fleet') / application('byHand'))})`,
      application('fleet') <= 1.2 * application('byHand'),
    ),
  ]
}

function lockTable(locks: readonly Locks[]): string {
  const rows = locks.map(({ name, killed, held }) => {
    const middle = median(held.map(({ heldMs }) => heldMs)).value
    const longest = Math.max(...held.map(({ heldMs }) => heldMs))
    // A wait that was given up is the longest there is.
    const bounded = (value: number): string =>
      held.some(({ heldMs, isFree }) => !isFree && heldMs <= value) ? `longer than ${ms(value)}` : ms(value)
    return [TITLES[name], killed, String(held.length), bounded(middle), bounded(longest)]
  })
  return table(['locks after `kill -9`', 'of the', 'kills', 'held (median)', 'held (longest)'], rows)
}
