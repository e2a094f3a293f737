import type { NodeId, Prng } from '../../src/base/index.ts'
import { isVoterIn } from '../../src/consensus/raft/membership/configuration.ts'
import { decodeConfiguration } from '../../src/consensus/raft/membership/configuration-codec.ts'
import { hasQuorum, type Voters } from '../../src/consensus/raft/membership/quorum.ts'
import type { ConfigurationTarget } from '../../src/consensus/raft/types.ts'
import { EntryKind } from '../../src/protocol/raft-messages.ts'
import type { ModelGroup, ModelNode } from './model-group.ts'

const NODES_MAX = 8

/**
 * Random membership changes, new nodes, and nodes that lose a part of their disk. Removed nodes stay in the model and
 * keep sending. None of this may break safety. The changes always leave a quorum of nodes that are not in doubt, so
 * that the group can continue.
 */
export class Churn {
  readonly #model: ModelGroup
  readonly #random: Prng
  readonly #damaged = new Set<NodeId>()

  constructor(model: ModelGroup, random: Prng) {
    this.#model = model
    this.#random = random
  }

  /** A new node comes up and waits to be added. */
  join(): void {
    const { nodes } = this.#model
    if (nodes.length < NODES_MAX) this.#model.join((nodes.length + 1) as NodeId)
  }

  /** An operator wants other members. */
  change(asked: ModelNode): void {
    if (asked.raft === undefined) return
    const target = this.#drawTarget(asked)
    const healthy = { voters: target.voters, votersOutgoing: [] }
    if (!hasQuorum(healthy, (voter) => !this.#isInDoubt(voter))) return
    const force = this.#random.chance(0.3)
    asked.step({ kind: 'changeConfiguration', target, context: new Uint8Array(0), force })
  }

  /** A node goes down, and comes up with its vote and the end of its log lost. */
  damage(node: ModelNode): void {
    const isLost = (voter: NodeId) => voter === node.id || this.#isInDoubt(voter)
    if (!this.#configurationsNeeded().every((voters) => hasQuorum(voters, (voter) => !isLost(voter)))) return
    if (node.raft !== undefined) node.crash(this.#random.below(4))
    node.disk.damage(this.#random.chance(0.5) ? 0 : this.#random.below(node.disk.entries.length + 1))
    this.#model.checks.forgetVotes(node.id)
    this.#model.checks.mark('damaged')
    this.#damaged.add(node.id)
    node.start()
  }

  /**
   * The most dangerous way to lose a vote: a voter elects another leader, forgets that, and is at once asked for its
   * vote by the old leader, which does not know of the election. The other leader's votes may still be in transit, or
   * it may have committed something already.
   */
  betray(old: ModelNode): void {
    if (old.raft?.status().role !== 'leader') return
    const others = this.#model.nodes.filter(
      ({ id, raft }) => id !== old.id && raft !== undefined && isVoterIn(old.configuration, id),
    )
    if (others.length < 2) return
    // A node that was rebuilt before has the end of that doubt in its log, and may lose it now.
    const rebuilt = others.findIndex(({ id, disk }) => this.#damaged.has(id) && !disk.hasLostLog)
    const at = rebuilt >= 0 && this.#random.chance(0.7) ? rebuilt : this.#random.below(others.length)
    const voter = others[at]!
    const usurper = others[(at + 1) % others.length]!
    const isElection = this.#random.chance(0.5)
    const isDone = () =>
      isElection ? voter.disk.hardState.votedFor === usurper.id : usurper.raft?.status().serving === true
    for (let round = 0; round < 4 * this.#model.options.electionTimeoutTicks && !isDone(); round++) {
      for (const node of [voter, usurper]) node.step({ kind: 'tick' })
      this.#exchange([voter, usurper], isElection ? 1 : 4)
    }
    if (!isDone()) return
    this.#model.checks.mark(isElection ? 'forgottenVote' : 'forgottenLeader')
    if (!isElection) {
      usurper.step({ kind: 'propose', proposals: [new Uint8Array(3)] })
      this.#exchange([voter, usurper], 4)
    }
    this.damage(voter)
    old.step({ kind: 'propose', proposals: [new Uint8Array(3)] })
    for (let round = this.#random.below(this.#model.options.electionTimeoutTicks); round >= 0; round--) {
      for (const node of [old, voter]) node.step({ kind: 'tick' })
      this.#exchange([old, voter], 4)
    }
    this.#model.read(old)
    this.#exchange([old, voter], 4)
    // The other leader's remaining messages arrive now, or whenever the schedule delivers them.
    if (this.#random.chance(0.5)) this.#exchange([voter, usurper], 4)
  }

  /**
   * Delivers messages among these nodes and completes their writes. Messages from and to other nodes stay in transit.
   */
  #exchange(nodes: readonly ModelNode[], turns: number): void {
    const ids = new Set(nodes.map(({ id }) => id))
    for (let turn = 0; turn < turns; turn++) {
      for (const node of nodes) {
        node.completeWrites(node.pendingWrites.length)
        node.completeLoad(0, 1000, false)
        node.snapshots.settle(false)
      }
      const inside = this.#model.network.filter(({ from, to }) => ids.has(from) && ids.has(to))
      this.#model.network = this.#model.network.filter((message) => !inside.includes(message))
      for (const message of inside) this.#model.node(message.to).step({ kind: 'receive', message })
    }
  }

  #isInDoubt(voter: NodeId): boolean {
    return this.#model.nodes.find(({ id }) => id === voter)?.disk.hasLostLog ?? true
  }

  /**
   * The configurations whose quorums the group may need: the one in force, those that may take effect, and the previous
   * one until the change is confirmed (testdata/removed-voter-is-needed.txt).
   */
  #configurationsNeeded(): Voters[] {
    const { checks, nodes } = this.#model
    const entries = nodes.flatMap(({ log }) => log).filter(({ kind }) => kind === EntryKind.configuration)
    const written = entries.map(({ data }) => decodeConfiguration(data).configuration)
    return [checks.configurationBefore, checks.configuration, ...written]
  }

  /** Usually one or two nodes differ from the current members. */
  #drawTarget(asked: ModelNode): ConfigurationTarget {
    const { configuration } = asked.raft!.status()
    const target = new Map<NodeId, 'voter' | 'learner'>()
    for (const voter of configuration.voters) target.set(voter, 'voter')
    for (const learner of configuration.learners) target.set(learner, 'learner')
    for (let left = this.#random.pick([1, 1, 1, 2, 3]); left > 0; left--) {
      const { id } = this.#random.pick(this.#model.nodes)
      const part = this.#random.pick(['voter', 'voter', 'learner', 'learner', 'absent'] as const)
      // Sometimes contains ids of removed nodes, which must be refused.
      if (configuration.retired.includes(id) && this.#random.chance(0.8)) continue
      if (part === 'absent') target.delete(id)
      else target.set(id, part)
    }
    const pick = (part: string) => [...target].filter(([, as]) => as === part).map(([id]) => id)
    return { voters: pick('voter'), learners: pick('learner') }
  }
}
