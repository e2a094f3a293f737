import type { SimDisk } from '../disk/sim-disk.ts'
import type { SimFleet } from '../fleet/fleet.ts'
import type { SimNode } from '../fleet/node.ts'
import type { Process } from '../kernel/process.ts'
import type { Victim } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { LogsWorkload } from '../logs/logs-workload.ts'
import type { SimLog } from '../logs/sim-log.ts'
import { FaultAtlas } from './atlas.ts'
import type { FaultTarget } from './fault.ts'

/** A process that faults can hit: a coordinator, a database or an application. */
export interface CrashableProcess {
  readonly name: string
  readonly host: string
  /** Starts the process after its death. */
  readonly start: () => void
  readonly process: () => Process | undefined
}

/** The node at which a decisive moment happens, and another node that was involved. */
export interface MomentNodes {
  readonly subject: SimNode
  readonly bystander: SimNode | undefined
}

/** The state that all faults share. */
export class FaultContext {
  readonly world: SimWorld
  readonly atlas: FaultAtlas
  /** Only in a run with several logs. */
  readonly logsWorkload: LogsWorkload | undefined
  readonly #first: SimFleet
  readonly #victims: ReadonlyMap<string, Victim>
  healed = false
  /** The nodes of the current ambush. */
  occasion: MomentNodes | undefined
  /** The log of the current fault, in a run with several. */
  log: SimLog | undefined

  constructor(world: SimWorld, fleet: SimFleet, victims: readonly Victim[], logsWorkload?: LogsWorkload) {
    this.world = world
    this.#first = fleet
    this.logsWorkload = logsWorkload
    this.atlas = new FaultAtlas(
      () => fleet.nodes,
      () => fleet.raftChecks.configurations.all,
      (nodeId) => fleet.raftChecks.promisedBefore(nodeId),
    )
    this.#victims = new Map(victims.map((victim) => [victim.name, victim]))
  }

  /** The fleet that the current fault hits. */
  get fleet(): SimFleet {
    return this.log?.fleet ?? this.#first
  }

  /** All fleets that are not lost. */
  get fleets(): readonly SimFleet[] {
    return this.logsWorkload?.logs.running.map(({ fleet }) => fleet) ?? [this.#first]
  }

  get victims(): Iterable<Victim> {
    return this.#victims.values()
  }

  /** Calls `undo` after `forMs`, unless everything was healed earlier. */
  until(forMs: number, undo: () => void): void {
    this.world.after(forMs, () => {
      if (!this.healed) undo()
    })
  }

  node(target: FaultTarget): SimNode | undefined {
    if (target === 'subject') return this.occasion?.subject
    if (target === 'bystander') return this.occasion?.bystander
    if (target === 'leader') return this.fleet.leader
    return this.fleet.nodes.find(({ nodeId }) => nodeId === target)
  }

  /** Undefined when this run has no such process, or there is no leader. */
  crashableProcess(target: FaultTarget): CrashableProcess | undefined {
    const name = (this.node(target) ?? this.victim(target))?.name
    return name === undefined ? undefined : this.processNamed(name)
  }

  processNamed(name: string): CrashableProcess | undefined {
    const found = this.fleet.nodes.find((node) => node.name === name) ?? this.#victims.get(name)
    return found && { name, host: found.host, start: () => found.start(), process: () => this.world.process(name) }
  }

  /** The disk of a machine, if faults may damage it. */
  disk(target: FaultTarget): SimDisk | undefined {
    return this.node(target)?.disk ?? this.victim(target)?.disk
  }

  host(target: FaultTarget): string | undefined {
    return this.crashableProcess(target)?.host
  }

  /**
   * `database:2`, `participant:3` and `application:1` count processes of their kind, whatever their names. Numbers that
   * are too large start again from the first.
   */
  victim(target: FaultTarget): Victim | undefined {
    const [, kind, number] = /^(database|application|participant):(\d+)$/.exec(String(target)) ?? []
    const all = [...this.#victims.values()].filter((victim) => victim.kind === kind)
    return all.length === 0 ? undefined : all[(Number(number) - 1) % all.length]
  }
}
