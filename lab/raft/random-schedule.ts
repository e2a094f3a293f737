import { assert, type NodeId, Prng } from '../../src/base/index.ts'
import { entriesBytes } from '../../src/consensus/raft/log/positions.ts'
import { membersOf, votersOf } from '../../src/consensus/raft/membership/configuration.ts'
import type { RaftMessage } from '../../src/protocol/raft-messages.ts'
import { Churn } from './churn.ts'
import { ModelGroup, type ModelNode } from './model-group.ts'
import { drawOptions, drawWeights, type Weights } from './weights.ts'

/** A random schedule of events in one group, fully determined by its seed. */
export class RandomSchedule {
  readonly model: ModelGroup
  readonly #random: Prng
  readonly #weights: Weights
  readonly #lossRate: number
  readonly #duplicateRate: number
  readonly #reorderRate: number
  /** Entries that a compaction keeps. */
  readonly #tail: number
  readonly #churn: Churn
  /** How often a node has no room on its disk and takes none of the entries sent to it. */
  readonly #full: NodeId
  readonly #stripRate: number
  /** Which side of the partition each node is on; all on one side when the network is whole. */
  #sides = new Map<NodeId, number>()

  constructor(seed: number, batchesSpareFollowers = false) {
    const random = new Prng(seed)
    this.#random = random
    this.model = new ModelGroup(seed, { ...drawOptions(random), batchesSpareFollowers }, entriesBytes)
    this.#weights = drawWeights(random)
    this.#lossRate = random.pick([0, 0.02, 0.1, 0.3])
    this.#duplicateRate = random.pick([0, 0.05, 0.2])
    this.#reorderRate = random.pick([0, 0.1, 0.5, 1])
    this.#tail = random.pick([0, 0, 2, 6])
    this.#churn = new Churn(this.model, random)
    this.#full = random.pick(this.model.nodes).id
    this.#stripRate = random.pick([0, 0, 0, 0.5, 0.95])
  }

  /** Runs `steps` random events. All checks run after each. */
  run(steps: number): void {
    for (let i = 0; i < steps; i++) this.#act()
  }

  /**
   * Ends all faults. Then a leader must be elected, all membership changes and all doubt must end, and every member
   * must apply a new proposal.
   */
  heal(): void {
    this.#sides.clear()
    for (const node of this.model.nodes) if (node.raft === undefined) node.start()
    const before = this.model.checks.committed.length
    let proposedBy: ModelNode | undefined
    let isDone = false
    for (let round = 0; round < 800 && !isDone; round++) {
      this.#calmRound(this.model.nodes)
      const leader = this.#presentLeader()
      // A leader that transfers the leadership or crashes may lose the proposal.
      if (leader !== undefined && leader !== proposedBy) this.#propose(leader)
      proposedBy = leader
      isDone = leader !== undefined && this.#isSettled(leader, before)
    }
    assert(proposedBy !== undefined, 'Liveness: no leader serves after the network healed')
    assert(isDone, 'Liveness: a new proposal is not applied everywhere, or a change of the members has no end')
    // A forwarded read whose message was lost is refused after an election timeout.
    for (let round = 0; round < 2 * this.model.options.electionTimeoutTicks; round++) this.#calmRound(this.model.nodes)
    assert(this.model.checks.unansweredReads === 0, 'Liveness: a read was never answered')
  }

  /** The node that leads the newest term, serves and remains a member. Removed nodes may have entered later terms. */
  #presentLeader(): ModelNode | undefined {
    return this.model.nodes.find(({ raft }) => {
      const { serving, currentTerm, transferTarget, configuration } = raft!.status()
      if (!serving || transferTarget !== undefined) return false
      return votersOf(configuration).every((voter) => this.model.node(voter).raft!.status().currentTerm <= currentTerm)
    })
  }

  #isSettled(leader: ModelNode, before: number): boolean {
    const { configuration, changePending, followers } = leader.raft!.status()
    if (changePending || configuration.rebuilding.length > 0) return false
    if (followers.some(({ doubtful, nodeId }) => doubtful && configuration.voters.includes(nodeId))) return false
    const members = this.model.nodes.filter(({ id }) => membersOf(configuration).includes(id))
    return members.every((node) => node.appliedCount > before && node.appliedCount === leader.log.length)
  }

  #act(): void {
    const { nodes, network } = this.model
    const node = this.#random.pick(nodes)
    switch (this.#draw()) {
      case 'tick':
        node.step({ kind: 'tick' })
        break
      case 'timeout':
        this.#timeOut(node)
        break
      case 'deliver':
        for (let i = this.#random.between(1, 4); i > 0; i--) this.#deliver(network)
        break
      case 'write':
        node.completeWrites(this.#random.between(1, 3))
        break
      case 'load':
        node.completeLoad(this.#random.below(2), this.#random.between(1, 8), this.#random.chance(0.5))
        break
      case 'propose':
        this.#propose(this.#random.chance(0.8) ? this.#someLeader(node) : node)
        break
      case 'read':
        // Asks every node that believes that it leads, in particular one that was deposed and does not know it.
        for (const asked of this.#leaders(node)) this.model.read(asked)
        this.model.read(node)
        break
      case 'crash':
        this.#crash(node)
        break
      case 'start':
        if (node.raft === undefined) node.start()
        break
      case 'partition':
        this.#partition()
        break
      case 'usurp':
        this.#usurp(this.#someLeader(node))
        break
      case 'unreachable':
        node.step({ kind: 'unreachable', peer: this.#random.pick(nodes).id })
        break
      case 'lag':
        this.#lag(this.#someLeader(node), node)
        break
      case 'staleWritten':
        this.#repeatWritten(node)
        break
      case 'snapshot':
        node.snapshots.take(this.#tail)
        node.snapshots.continueTaking()
        break
      case 'store':
        for (const each of nodes) each.snapshots.storeChunk()
        break
      case 'install':
        for (const each of nodes) if (each.snapshots.isInstalling) this.#install(each)
        break
      case 'stream':
        if (this.#random.chance(0.2)) this.#someLeader(node).snapshots.fail(this.#random.below(2))
        else this.#someLeader(node).snapshots.resume(this.#random.below(2))
        break
      case 'transfer':
        this.#someLeader(node).step({
          kind: 'transferLeadership',
          to: this.#random.chance(0.5) ? undefined : node.id,
        })
        break
      case 'change':
        this.#churn.change(this.#random.chance(0.9) ? this.#someLeader(node) : node)
        break
      case 'join':
        this.#churn.join()
        break
      case 'damage':
        this.#churn.damage(node)
        break
      case 'betray':
        this.#churn.betray(this.#someLeader(node))
        break
    }
  }

  #draw(): keyof Weights {
    const entries = Object.entries(this.#weights) as [keyof Weights, number][]
    let at = this.#random.below(entries.reduce((sum, [, weight]) => sum + weight, 0))
    for (const [name, weight] of entries) {
      if (at < weight) return name
      at -= weight
    }
    return 'tick'
  }

  /** The others' clocks are stopped meanwhile, which is the hardest case for elections. */
  #timeOut(node: ModelNode): void {
    const ticks = this.#random.between(1, 2) * this.model.options.electionTimeoutTicks
    for (let i = 0; i < ticks; i++) node.step({ kind: 'tick' })
  }

  #deliver(network: RaftMessage[]): void {
    if (network.length === 0) return
    const at = this.#random.chance(this.#reorderRate) ? this.#random.below(network.length) : 0
    const message = network[at]!
    if (!this.#random.chance(this.#duplicateRate)) network.splice(at, 1)
    const isCut = this.#sides.get(message.from) !== this.#sides.get(message.to)
    if (isCut || this.#random.chance(this.#lossRate)) {
      network.splice(network.indexOf(message), network.includes(message) ? 1 : 0)
      return
    }
    this.model.node(message.to).step({ kind: 'receive', message: this.#stripped(message) })
  }

  /** What the shell of a node with a full disk does: it removes the entries, which makes AppendEntries a heartbeat. */
  #stripped(message: RaftMessage): RaftMessage {
    if (message.kind !== 'appendEntries' || message.entries.length === 0) return message
    if (message.to !== this.#full || !this.#random.chance(this.#stripRate)) return message
    this.model.checks.mark('stripped')
    return { ...message, entries: [] }
  }

  #propose(node: ModelNode): void {
    const count = this.#random.between(1, 3)
    const proposals = Array.from({ length: count }, () => new Uint8Array(this.#random.below(60)))
    node.step({ kind: 'propose', proposals })
  }

  #install(node: ModelNode): void {
    switch (this.#random.below(6)) {
      case 0:
        node.snapshots.reject()
        break
      case 1:
        this.#crash(node)
        break
      default:
        node.snapshots.continueInstalling()
    }
  }

  #crash(node: ModelNode): void {
    if (node.raft === undefined) return
    node.crash(this.#random.chance(0.5) ? 0 : this.#random.below(8))
    // Sometimes the node is back before the others noticed.
    if (this.#random.chance(0.5)) node.start()
  }

  #partition(): void {
    this.#sides.clear()
    if (this.#random.chance(0.5)) return
    // An isolated leader keeps appending entries that others will overwrite: the best source of conflicts.
    const alone = this.#random.chance(0.6) ? this.#someLeader(this.#random.pick(this.model.nodes)) : undefined
    for (const node of this.model.nodes) {
      this.#sides.set(node.id, alone === undefined ? this.#random.below(2) : Number(node === alone))
    }
  }

  /** The leader's clock stops while the others elect another one, which commits. Then the old leader gets a read. */
  #usurp(old: ModelNode): void {
    const others = this.model.nodes.filter((node) => node !== old)
    this.#sides = new Map(this.model.nodes.map((node) => [node.id, Number(node === old)]))
    for (let round = 0; round < 5 * this.model.options.electionTimeoutTicks; round++) {
      this.#calmRound(others)
      const usurper = others.find((node) => node.raft?.status().serving)
      if (usurper === undefined) continue
      this.#propose(usurper)
      this.#calmRound(others)
      break
    }
    for (const asked of this.#leaders(old)) this.model.read(asked)
  }

  /** `node` is isolated while the others continue and compact their logs, so it will need a snapshot. */
  #lag(leader: ModelNode, node: ModelNode): void {
    if (node === leader) return
    const others = this.model.nodes.filter((other) => other !== node)
    this.#sides.clear()
    for (let round = 0; round < 3; round++) {
      this.#propose(leader)
      this.#calmRound(others)
    }
    for (const other of others) other.snapshots.take(0)
    this.#calmRound(others)
    this.model.network = this.model.network.filter(({ from, to }) => from !== node.id && to !== node.id)
  }

  /** A completion that arrives twice, or with a wrong term, must change nothing. */
  #repeatWritten(node: ModelNode): void {
    const write = node.completedWrites.at(-1 - this.#random.below(3))
    if (write !== undefined) node.step({ kind: 'written', writeId: write.writeId, term: write.term })
    const pending = node.pendingWrites.at(-1)
    if (pending !== undefined) {
      const term = (pending.term + 1) as typeof pending.term
      node.step({ kind: 'written', writeId: pending.writeId, term })
    }
  }

  #someLeader(otherwise: ModelNode): ModelNode {
    return this.#random.pick(this.#leaders(otherwise))
  }

  /** All nodes that believe to lead; `otherwise` when none does. */
  #leaders(otherwise: ModelNode): readonly ModelNode[] {
    const leaders = this.model.nodes.filter((node) => node.raft?.status().role === 'leader')
    return leaders.length === 0 ? [otherwise] : leaders
  }

  /** One tick without faults among `nodes`; what others sent or are sent stays on its way. */
  #calmRound(nodes: readonly ModelNode[]): void {
    const ids = new Set(nodes.map((node) => node.id))
    const isInside = ({ from, to }: RaftMessage) => ids.has(from) && ids.has(to)
    for (const node of nodes) node.step({ kind: 'tick' })
    for (let turn = 0; turn < 6; turn++) {
      const messages = this.model.network.filter(isInside)
      this.model.network = this.model.network.filter((message) => !isInside(message))
      for (const message of messages) this.model.node(message.to).step({ kind: 'receive', message })
      for (const node of nodes) {
        node.completeWrites(node.pendingWrites.length)
        node.completeLoad(0, 1000, false)
        // A stream without progress lost a message; in about every second round a follower asks again.
        node.snapshots.settle(turn === 0 && this.#random.chance(0.5))
      }
    }
  }
}
