import type { NodeId } from '../../src/base/index.ts'
import { entriesBytes } from '../../src/consensus/raft/log/positions.ts'
import { simpleConfiguration } from '../../src/consensus/raft/membership/configuration.ts'
import type { RaftOptions } from '../../src/consensus/raft/types.ts'
import type { RaftMessage } from '../../src/protocol/raft-messages.ts'
import { ModelGroup, type ModelNode } from './model-group.ts'
import { id, testOptions } from './one-node.ts'

/** A group whose every message is delivered by hand, for protocol stories. The global checks run after each step. */
export class Script {
  readonly model: ModelGroup

  constructor(voters: number, overrides: Partial<RaftOptions> = {}) {
    const ids = Array.from({ length: voters }, (_, i) => id(i + 1))
    const options = testOptions({ configuration: simpleConfiguration(ids), ...overrides })
    this.model = new ModelGroup(7, options, entriesBytes)
  }

  node(number: number): ModelNode {
    return this.model.node(id(number))
  }

  /** The terms in a node's log, as the paper's figures draw them. */
  terms(number: number): number[] {
    return this.node(number).log.map((entry) => Number(entry.term))
  }

  /** Delivers what matches, and what follows from it, until nothing is left; every disk keeps up. */
  deliver(matches: (message: RaftMessage) => boolean = () => true): void {
    for (;;) {
      for (const node of this.model.nodes) {
        node.completeWrites(node.pendingWrites.length)
        while (node.loads.length > 0) node.completeLoad(0, 1000, false)
      }
      const message = this.model.network.find(matches)
      if (message === undefined) return
      this.model.network.splice(this.model.network.indexOf(message), 1)
      this.model.node(message.to).step({ kind: 'receive', message })
    }
  }

  /** Delivers messages among these nodes only. */
  deliverAmong(...numbers: number[]): void {
    const group = new Set<NodeId>(numbers.map(id))
    this.deliver((message) => group.has(message.from) && group.has(message.to))
  }

  /** Loses everything that is on its way. */
  drop(): void {
    this.model.network = []
  }

  /** `candidate` wins an election with these votes. Only votes are delivered; its first entry is still in transit. */
  elect(candidate: number, ...supporters: number[]): void {
    // Their election timeouts must have ended, or they would ignore the request.
    for (const supporter of supporters) this.tick(supporter, this.model.options.electionTimeoutTicks)
    this.drop()
    const group = new Set<NodeId>([candidate, ...supporters].map(id))
    const isVote = (message: RaftMessage) => message.kind === 'requestVote' || message.kind === 'requestVoteResponse'
    for (let i = 0; i < 40 && this.node(candidate).raft!.status().role !== 'leader'; i++) {
      this.tick(candidate, 1)
      this.deliver((message) => isVote(message) && group.has(message.from) && group.has(message.to))
    }
    this.model.network = this.model.network.filter((message) => !isVote(message))
  }

  tick(number: number, count: number): void {
    for (let i = 0; i < count; i++) this.node(number).step({ kind: 'tick' })
  }

  crash(number: number): void {
    this.node(number).crash(0)
    const gone = id(number)
    this.model.network = this.model.network.filter((message) => message.from !== gone && message.to !== gone)
  }
}
