import { type ClusterId, type NodeId, type Prng, toError } from '../../base/index.ts'
import type { CoordinatorOptions } from '../../coordinator/index.ts'
import type { ReplicaTuning } from '../../replica/index.ts'
import type { Resource } from '../../resources/index.ts'
import { CoordinatorServer, type HttpPlace, type ServerConfig } from '../../server/index.ts'
import { isRefusedForGood } from '../checks/fatal-errors.ts'
import type { RaftChecks } from '../checks/raft-checks.ts'
import { SimDisk } from '../disk/sim-disk.ts'
import type { Process } from '../kernel/process.ts'
import type { Death } from '../kernel/types.ts'
import type { Surroundings } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { nodeLogger } from './node-logger.ts'

/** The options of a simulated fleet. */
export interface SimFleetOptions {
  readonly nodes: number
  readonly tuning: Partial<ReplicaTuning>
  readonly coordination: Partial<CoordinatorOptions>
  readonly resolver: ServerConfig['resolver']
  /** The minor version of the protocol that all nodes use at first. */
  readonly protocolMinor: number
}

/** The settings that all coordinators of a fleet share. */
export interface SimFleetSettings extends SimFleetOptions {
  readonly clusterId: ClusterId
  readonly members: readonly { readonly id: NodeId; readonly address: string }[]
  readonly surroundings: () => Surroundings
}

/** How long a supervisor waits before it restarts a coordinator that ended by itself. */
const SUPERVISOR_MS = 300

/** One coordinator's machine: its disk, and its process, which may stop and start. */
export class SimNode {
  readonly nodeId: NodeId
  readonly name: string
  readonly host: string
  readonly address: string
  readonly disk: SimDisk
  /** Where the next run listens. It is `address`, unless the operator made a mistake. */
  listen: string
  /** Whether a supervisor restarts the coordinator when it ends by itself. */
  supervised = true
  /** The minor version of the protocol in the next run. 0 is the previous release. */
  protocolMinor: number
  /** True when the machine is lost, or was removed from the fleet. */
  isGone = false
  /** Why the last run ended by itself, or could not start. */
  lastError: Error | undefined
  #process: Process | undefined
  #errorsBefore = 0
  #server: CoordinatorServer | undefined
  readonly #world: SimWorld
  readonly #settings: SimFleetSettings
  readonly #checks: RaftChecks
  readonly #prng: Prng
  /** True when the node was not part of the first fleet. */
  readonly #joins: boolean
  readonly #onFatal: (node: SimNode, error: Error) => void

  constructor(
    world: SimWorld,
    settings: SimFleetSettings,
    checks: RaftChecks,
    member: { readonly id: NodeId; readonly address: string },
    joins: boolean,
    onFatal: (node: SimNode, error: Error) => void,
  ) {
    this.nodeId = member.id
    this.name = `node-${member.id}`
    this.address = member.address
    this.listen = member.address
    this.host = member.address.slice(0, member.address.lastIndexOf(':'))
    this.#world = world
    this.#settings = settings
    this.#checks = checks
    this.#prng = world.random(this.name)
    this.#joins = joins
    this.protocolMinor = settings.protocolMinor
    this.#onFatal = onFatal
    this.disk = new SimDisk(world, this.#prng)
    world.network.fleetHosts.add(this.host)
  }

  /** The number of errors that the disk returned in the present or last run. */
  get errorsInRun(): number {
    return this.disk.errorsGiven - this.#errorsBefore
  }

  /** The number of the present or last run, from 1. */
  get incarnation(): number {
    return this.#process?.incarnation ?? 0
  }

  /** The running process, if any. */
  get process(): Process | undefined {
    return this.#process?.alive === true ? this.#process : undefined
  }

  /** The server, from the time when it has opened its log until it dies. */
  get server(): CoordinatorServer | undefined {
    return this.process === undefined ? undefined : this.#server
  }

  /** Starts the coordinator, unless it is running. */
  start(): void {
    if (this.process !== undefined || this.isGone) return
    this.#server = undefined
    this.lastError = undefined
    this.#errorsBefore = this.disk.errorsGiven
    this.#process = this.#world.spawn({
      name: this.name,
      host: this.host,
      main: (process) => this.#main(process),
      onDeath: (death) => this.#died(death),
      clock: { rate: 1 + (this.#prng.below(2_001) - 1_000) / 10_000_000 },
    })
  }

  /** Kills the process. It stays down until `start`. */
  crash(death: 'killed' | 'power'): void {
    this.process?.kill(death)
  }

  /** SIGTERM: transfers the leadership if possible, and ends. Resolves when the process has ended in any way. */
  stop(): void {
    const { process, server } = this
    if (process === undefined) return
    if (server === undefined) {
      process.exit()
      return
    }
    this.#world.note(this.name, 'is asked to stop (SIGTERM)')
    this.#world.dispatch(process, () => {
      const exit = (): void => process.exit()
      server.stop().then(exit, exit)
    })
  }

  async #main(process: Process): Promise<void> {
    const { clusterId, members, tuning, coordination } = this.#settings
    const surroundings = this.#settings.surroundings()
    const nodeChecks = this.#checks.tap(this.nodeId, () => process.alive)
    try {
      const resources = surroundings.resources(process)
      const server = await CoordinatorServer.start(this.#config(resources), nodeLogger(this.#world, process), {
        clock: process.clock,
        disk: this.disk.attach(process),
        network: process.network,
        randomFill: process.randomFill,
        later: process.later,
        resources,
        participants: surroundings.participantClient?.(process),
        httpExchange: (place) => surroundings.httpExchange?.(process, place) ?? nowhere(place),
        residentBytes: () => 0,
        tuning,
        coordination,
        tap: nodeChecks,
        protocolMinor: this.protocolMinor,
      })
      this.#server = server
      this.#world.note(this.name, `serves ${clusterId} with ${members.length} members`)
      this.#fatal(process, await server.failed)
    } catch (thrown) {
      this.#fatal(process, toError(thrown))
    }
  }

  /** Like `concordat serve`: logs the reason, and ends the process. */
  #fatal(process: Process, error: Error): void {
    if (!process.alive) return
    this.lastError = error
    this.#world.note(this.name, () => `can not go on: ${error.message}`)
    this.#onFatal(this, error)
    process.exit()
  }

  #died(death: Death): void {
    this.disk.processDied(death)
    // If the others refuse the directory, an operator must act first.
    if (death !== 'exit' || isRefusedForGood(this.lastError)) return
    this.#world.after(SUPERVISOR_MS, () => this.supervised && this.start())
  }

  #config(resources: readonly Resource<unknown>[]): ServerConfig {
    const { clusterId, members, resolver, surroundings } = this.#settings
    return {
      cluster: clusterId,
      node: this.nodeId,
      data: '/data',
      listen: this.listen,
      members: [...members],
      join: this.#joins,
      // The seam `resources` replaces the connections, so nothing connects to these URLs.
      resources: resources.map(({ name, kind }) => ({ name, kind, url: `${kind}://${name}.test` })),
      participants: surroundings().services ?? [],
      raft: { heartbeatMs: 50, electionTimeoutMs: 300 },
      // A run's tuning overrides these values.
      snapshots: { bytes: 67_108_864, entries: 250_000, tailBytes: 16_777_216, tailEntries: 50_000 },
      transactions: { openMax: 10_000, keepMs: 3_600_000, keepCount: 100_000 },
      resolver,
      stop: { waitMs: 0 },
      log: { level: 'silent' },
    }
  }
}

function nowhere({ url }: HttpPlace): never {
  throw new Error(`no service of this run is called at ${url}`)
}
