import type { ClusterId, NodeId, Prng } from '../../../src/base/index.ts'
import type { ReplicaTuning } from '../../../src/consensus/replica/index.ts'
import type { CoordinatorOptions } from '../../../src/coordinator/commit/index.ts'
import type { ServerConfig } from '../../../src/coordinator/config/config.ts'
import { CoordinatorServer } from '../../../src/coordinator/server/index.ts'
import type { Resource } from '../../../src/databases/sql/index.ts'
import type { HttpPlace } from '../../../src/protocol/http/http-exchange.ts'
import { isRefusedForGood } from '../checks/fatal-errors.ts'
import type { RaftChecks } from '../checks/raft-checks.ts'
import type { Process } from '../kernel/process.ts'
import type { Surroundings } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { hostIn, networkIn } from '../network/subnets.ts'
import { Machine } from './machine.ts'
import { nodeLogger } from './node-logger.ts'

export const DATA_DIRECTORY = '/data'

/** The options of a simulated fleet. */
export interface SimFleetOptions {
  readonly nodes: number
  readonly tuning: Partial<ReplicaTuning>
  readonly coordination: Partial<CoordinatorOptions>
  readonly resolver: ServerConfig['resolver']
  /** Separates the fleets of one run (network/subnets.ts). Default: 0. */
  readonly subnet?: number
}

/** The settings that all coordinators of a fleet share. */
export interface SimFleetSettings extends SimFleetOptions {
  readonly clusterId: ClusterId
  readonly members: readonly { readonly id: NodeId; readonly address: string }[]
  readonly surroundings: () => Surroundings
}

/** One coordinator's machine. */
export class SimNode extends Machine<CoordinatorServer> {
  readonly nodeId: NodeId
  readonly address: string
  /** Where the next run listens. It is `address`, unless the operator made a mistake. */
  listen: string
  /** True when the machine is lost, or was removed from the fleet. */
  isGone = false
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
    const { subnet = 0 } = settings
    const name = `${subnet === 0 ? '' : `log-${subnet}-`}node-${member.id}`
    const prng = world.random(name)
    super(world, name, hostIn(subnet, member.address.slice(0, member.address.lastIndexOf(':'))), prng)
    this.nodeId = member.id
    this.address = member.address
    this.listen = member.address
    this.#settings = settings
    this.#checks = checks
    this.#prng = prng
    this.#joins = joins
    this.#onFatal = onFatal
    world.network.fleetHosts.add(this.host)
  }

  override start(): void {
    if (!this.isGone) super.start()
  }

  protected open(process: Process): Promise<CoordinatorServer> {
    const { tuning, coordination, subnet = 0 } = this.#settings
    const surroundings = this.#settings.surroundings()
    const tap = this.#checks.tap(this.nodeId, () => process.alive)
    const resources = surroundings.resources(process)
    return CoordinatorServer.start(this.#config(resources), nodeLogger(this.world, process), {
      clock: process.clock,
      disk: this.disk.attach(process),
      network: networkIn(subnet, process.network),
      randomFill: process.randomFill,
      later: process.later,
      resources,
      participants: surroundings.participantClient?.(process),
      httpExchange: (place) => surroundings.httpExchange?.(process, place) ?? nowhere(place),
      residentBytes: () => 0,
      tuning,
      coordination,
      tap,
    })
  }

  /** Transfers the leadership if possible. */
  protected close(server: CoordinatorServer): Promise<void> {
    return server.stop()
  }

  protected failed(error: Error): void {
    this.#onFatal(this, error)
  }

  protected override clock(): { readonly rate: number } {
    return { rate: 1 + (this.#prng.below(2_001) - 1_000) / 10_000_000 }
  }

  /** If the others refuse the directory, an operator must act first. */
  protected override get mayRecover(): boolean {
    return !isRefusedForGood(this.lastError)
  }

  #config(resources: readonly Resource<unknown>[]): ServerConfig {
    const { clusterId, members, resolver, surroundings } = this.#settings
    return {
      cluster: clusterId,
      node: this.nodeId,
      data: DATA_DIRECTORY,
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
