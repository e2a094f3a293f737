import { type FleetOrigin, SimFleet } from '../fleet/fleet.ts'
import { EPOCH_MS } from '../kernel/host-clock.ts'
import type { Surroundings } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { type LogChecks, LogHistory, timeOf } from '../oracle/index.ts'
import { LogCopy } from './log-copy.ts'
import { SimLog } from './sim-log.ts'

/** Longer than the drift of the coordinators' clocks, so a log's creation and its guard are later than earlier legacy txids. */
const START_DELAY_MS = 10

export interface LogSetParts {
  readonly world: SimWorld
  readonly first: SimFleet
  readonly checks: LogChecks
  readonly surroundings: Surroundings
  /** Called for each further log when its fleet starts. */
  readonly onStart: (log: SimLog) => void
}

/**
 * The logs of a run. All have the same cluster name and use the same databases.
 *
 * It keeps the run within these assumptions of the model (docs/internals/models.md):
 * 1. No raw copy is taken between a transaction's claim and its decision.
 * 2. Only one log runs when a legacy transaction begins. A raw copy counts from the moment when it is taken.
 * 3. A legacy txid has the true time, and is made after its log was created.
 * 4. A recovered directory contains no uncommitted entry.
 */
export class LogSet {
  readonly running: SimLog[]
  readonly #parts: LogSetParts
  /** The txids that may have branches. */
  readonly #txids: string[] = []
  /** What each raw copy contained when it was taken. */
  readonly #rawCopies: LogHistory[] = []
  #count = 1
  #startingCount = 0
  #unstartedRawCount = 0

  constructor(parts: LogSetParts) {
    this.#parts = parts
    const history = new LogHistory('log-1')
    this.running = [new SimLog({ fleet: parts.first, history, family: 0, copiedIndex: 0 }, parts.checks)]
  }

  get isStarting(): boolean {
    return this.#startingCount > 0
  }

  /** A running log. Numbers that are too large start again from the first. */
  at(number: number): SimLog | undefined {
    return this.running[number % this.running.length]
  }

  /** Notes a transaction whose client is routed to `log`. Returns false if it would break an assumption, and must not run. */
  admit(txid: string, log: SimLog, isLegacy: boolean): boolean {
    if (isLegacy ? !this.#mayBeginLegacy(txid, log) : this.#rawCopies.some((copy) => copy.owns(txid))) return false
    if (isLegacy) log.history.beginLegacy(txid)
    this.#txids.push(txid)
    return true
  }

  /** Every machine of the log is lost with its disk. */
  lose(log: SimLog): void {
    this.#parts.world.note('WORLD', `${log.history.name} is lost`)
    this.running.splice(this.running.indexOf(log), 1)
    for (const node of log.fleet.nodes) {
      node.isGone = true
      node.crash('killed')
    }
  }

  /** Copies the directories; undefined if an assumption forbids that now. */
  copy(source: SimLog, isGuarded: boolean): LogCopy | undefined {
    const { history } = source
    if (history.createdMs === undefined || !source.isAtRest) return undefined
    if (!isGuarded && this.#txids.some((txid) => history.mayDecide(txid))) return undefined
    const name = this.#nextName()
    this.#parts.world.note('WORLD', `${name} is copied from ${history.name}`)
    if (!isGuarded) {
      this.#rawCopies.push(history.copy(name, false))
      this.#unstartedRawCount++
    }
    return new LogCopy(this.#parts.world, source, name, isGuarded)
  }

  /** Starts a fleet from a copy, or with empty directories. */
  start(copy: LogCopy | undefined, started: (log: SimLog) => void): void {
    const start = (origin?: FleetOrigin): void => {
      this.#startingCount--
      started(this.#add(copy, origin))
    }
    this.#startingCount++
    if (copy?.isGuarded === false) this.#unstartedRawCount--
    this.#parts.world.after(START_DELAY_MS, () => (copy === undefined ? start() : copy.prepare(start)))
  }

  #add(copy: LogCopy | undefined, origin: FleetOrigin | undefined): SimLog {
    const { world, first, checks, surroundings, onStart } = this.#parts
    const history = copy?.history ?? new LogHistory(this.#nextName())
    const subnet = Number(history.name.slice('log-'.length))
    const fleet = new SimFleet(world, { ...first.options, subnet }, origin)
    const family = copy?.isGuarded === false ? copy.source.family : subnet
    const log = new SimLog({ fleet, history, family, copiedIndex: copy?.index ?? 0 }, checks)
    this.running.push(log)
    fleet.start(surroundings)
    onStart(log)
    return log
  }

  #nextName(): string {
    return `log-${++this.#count}`
  }

  #mayBeginLegacy(txid: string, log: SimLog): boolean {
    const isAlone = this.running.length + this.#startingCount + this.#unstartedRawCount === 1 && this.running[0] === log
    const madeMs = timeOf(txid)
    const isTrueTime = madeMs === Math.floor(EPOCH_MS + this.#parts.world.nowMs)
    return isAlone && isTrueTime && madeMs >= (log.history.createdMs ?? Number.POSITIVE_INFINITY)
  }
}
