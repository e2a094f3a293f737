import { type ClusterId, type NodeId, parseClusterId, parseNodeId, parseTxid } from '../../../src/base/index.ts'
import type { CoordinatorServer } from '../../../src/coordinator/server/index.ts'
import { codeOf, isRefusedForGood } from '../checks/fatal-errors.ts'
import { LedgerChecks } from '../checks/ledger-checks.ts'
import { RaftChecks } from '../checks/raft-checks.ts'
import type { SimDisk } from '../disk/sim-disk.ts'
import type { Process } from '../kernel/process.ts'
import type { CoordinatorView, FleetView, Surroundings } from '../kernel/workload.ts'
import type { SimWorld } from '../kernel/world.ts'
import { type SimFleetOptions, type SimFleetSettings, SimNode } from './node.ts'
import { ReadProbes } from './read-probes.ts'

export type { SimFleetOptions }

/** The directories from which a fleet starts. */
export interface FleetOrigin {
  /** One for each member. */
  readonly disks: ReadonlyMap<NodeId, SimDisk>
  /** The last entry in them. */
  readonly index: number
}

const PORT = 7400
/** A node that had no contact with the leader for this long after all faults is refused by the others. */
const SHUNNED_MS = 20_000

/** All coordinators: complete servers, each on its own machine. */
export class SimFleet implements FleetView {
  readonly clusterId: ClusterId = parseClusterId('sim')
  readonly options: SimFleetOptions
  readonly nodes: SimNode[]
  /** The errors with which coordinators ended by themselves. */
  readonly fatals: { readonly node: string; readonly code: string; readonly atMs: number }[] = []
  readonly raftChecks: RaftChecks
  /** Whether a fault explains this end of a coordinator: see fatal-errors.ts. */
  excuses: (node: SimNode, error: Error) => boolean = () => false
  readonly #world: SimWorld
  readonly #ledgerChecks: LedgerChecks
  readonly #settings: SimFleetSettings
  readonly #shunnedSinceMs = new Map<SimNode, number>()
  readonly #nodeOf = new Map<string, SimNode>()
  #surroundings: Surroundings = { resources: () => [] }

  /** @param origin default: empty directories */
  constructor(world: SimWorld, options: SimFleetOptions, origin?: FleetOrigin) {
    this.#world = world
    this.options = options
    this.#ledgerChecks = new LedgerChecks(world)
    const members = [...(origin?.disks.keys() ?? Array.from({ length: options.nodes }, (_, i) => i + 1))].map(memberOf)
    this.raftChecks = new RaftChecks(
      world,
      members.map(({ id }) => id),
      origin?.index,
    )
    this.#settings = { ...options, clusterId: this.clusterId, members, surroundings: () => this.#surroundings }
    this.nodes = members.map((member) => this.#make(member, false))
    if (origin !== undefined) for (const { nodeId, disk } of this.nodes) disk.copyFrom(origin.disks.get(nodeId)!)
  }

  get subnet(): number {
    return this.options.subnet ?? 0
  }

  /** Creates a new machine, which an operator may add later. */
  addNode(): SimNode {
    const node = this.#make(memberOf(this.nodes.length + 1), true)
    this.nodes.push(node)
    node.start()
    return node
  }

  /** The coordinator that leads and reports it, if there is one. */
  get leader(): SimNode | undefined {
    return this.nodes.find(({ server }) => server?.coordinator.isLeading === true)
  }

  /**
   * The addresses that an operator configures for an application that starts now: those of all coordinators that are
   * not gone for good.
   */
  get addresses(): readonly string[] {
    return this.nodes.filter(({ isGone }) => !isGone).map(({ address }) => address)
  }

  start(surroundings: Surroundings): void {
    this.#surroundings = surroundings
    for (const node of this.nodes) node.start()
    new ReadProbes(this.#world, this).start()
  }

  /** The members according to the leader; without a leader, all nodes. */
  get members(): readonly NodeId[] {
    const configuration = this.leader?.server?.replica.status().raft.configuration
    if (configuration === undefined) return this.nodes.map(({ nodeId }) => nodeId)
    return [...configuration.voters, ...configuration.learners]
  }

  coordinators = (): readonly CoordinatorView[] => {
    const views: CoordinatorView[] = []
    const { members } = this
    for (const node of this.nodes) {
      const { nodeId, server } = node
      // A node that is not yet added, or was removed, may not know the fleet's state.
      if (server === undefined || !members.includes(nodeId) || this.#isShunned(node)) continue
      const { coordinator } = server
      const { leading, undeliveredCount, openCount, heuristicCount } = coordinator.status()
      const knowledge = (txid: string) => coordinator.knowledge(parseTxid(txid))
      const transaction = (txid: string) => coordinator.transaction(parseTxid(txid))
      views.push({ nodeId, leading, knowledge, transaction, undeliveredCount, openCount, heuristicCount })
    }
    return views
  }

  /**
   * Call this after each macrotask of `process`. It compares the ledgers of nodes that have applied the same entries.
   */
  checkStep(process: Process): void {
    const node = this.#nodeOf.get(process.name)
    if (node?.server !== undefined) this.#ledgerChecks.look(node.nodeId, node.server)
  }

  /** Why the fleet has not settled. Empty when there is a leader, all ledgers are equal, and nothing is open. */
  unsettled(): readonly string[] {
    const { leader } = this
    if (leader?.server === undefined) return ['no coordinator leads']
    const { configuration } = leader.server.replica.status().raft
    const reasons: string[] = []
    if (configuration.votersOutgoing.length > 0) reasons.push('the members are in the middle of a joint change')
    const applied = new Map<NodeId, number>()
    for (const member of this.members) {
      const node = this.nodes.find(({ nodeId }) => nodeId === member)!
      const { server } = node
      // The fleet must settle without a node that is gone, or too damaged to be recognized.
      if (server === undefined && (node.isGone || isRefusedForGood(node.lastError))) continue
      if (server === undefined) reasons.push(`${node.name} is down${because(node)}`)
      else {
        this.#noteShunned(node, leader.server)
        if (!this.#isShunned(node)) applied.set(member, restOf(node.name, server, reasons))
      }
    }
    if (new Set(applied.values()).size > 1) {
      reasons.push(`applied indexes differ: ${[...applied].map(([id, index]) => `${id}: ${index}`).join(', ')}`)
    }
    return reasons
  }

  /** Whether every node that could help this one has refused it for long. */
  #isShunned(node: SimNode): boolean {
    const sinceMs = this.#shunnedSinceMs.get(node)
    return sinceMs !== undefined && this.#world.nowMs - sinceMs >= SHUNNED_MS
  }

  /**
   * When damage destroys the store id of a directory, the nodes that knew the id refuse it. The other nodes may then
   * leave it in doubt for ever.
   */
  #noteShunned(node: SimNode, leader: CoordinatorServer): void {
    const { nodeId, server } = node
    const isDoubtful = server?.replica.status().raft.doubtful === true
    const isApart = leader.replica.status().peers.some((peer) => peer.nodeId === nodeId && !peer.connected)
    if (!isDoubtful || !isApart) this.#shunnedSinceMs.delete(node)
    else if (!this.#shunnedSinceMs.has(node)) this.#shunnedSinceMs.set(node, this.#world.nowMs)
  }

  #make(member: SimFleetSettings['members'][number], joins: boolean): SimNode {
    const onFatal = (node: SimNode, error: Error): void => this.#fatal(node, error)
    const made = new SimNode(this.#world, this.#settings, this.raftChecks, member, joins, onFatal)
    this.#nodeOf.set(made.name, made)
    return made
  }

  #fatal(node: SimNode, error: Error): void {
    const code = codeOf(error)
    this.fatals.push({ node: node.name, code, atMs: this.#world.nowMs })
    this.#world.mark(`fatal ${code}`)
    if (!this.excuses(node, error))
      this.#world.fail('fatal', `${node.name} ended by itself: ${error.stack ?? error.message}`)
  }
}

function memberOf(number: number): SimFleetSettings['members'][number] {
  return { id: parseNodeId(number), address: `127.0.1.${number}:${PORT}` }
}

function because({ lastError }: SimNode): string {
  return lastError === undefined ? '' : ` (${lastError.message})`
}

/** Adds the reasons why this coordinator has not settled. Returns its applied index. */
function restOf(name: string, { coordinator }: CoordinatorServer, reasons: string[]): number {
  const { openCount, undeliveredCount, queuedCount, log } = coordinator.status()
  if (openCount + undeliveredCount + queuedCount > 0) {
    reasons.push(`${name} has ${openCount} open, ${undeliveredCount} undelivered, ${queuedCount} queued`)
  }
  const { doubtful, configuration, nodeId, lastApplied } = log.raft
  // An operator may have taken the vote of this learner. It then stays in doubt until it is promoted, which is harmless
  // because it acknowledges nothing.
  if (doubtful && configuration.voters.includes(nodeId)) reasons.push(`${name} is in doubt`)
  if (configuration.rebuilding.includes(nodeId)) reasons.push(`${name} is being rebuilt`)
  return lastApplied
}
