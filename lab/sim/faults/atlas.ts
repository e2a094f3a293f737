import type { NodeId } from '../../../src/base/index.ts'
import type { Majorities } from '../checks/configurations.ts'
import type { SimNode } from '../fleet/node.ts'

/**
 * Tracks which nodes have damaged data. The promises allow damage to a minority of the voters at a time. A node counts
 * as damaged until it has read its whole disk again and is not in doubt. So every loss of data is a bug.
 */
export class FaultAtlas {
  readonly #nodes: () => readonly SimNode[]
  readonly #majorities: () => Majorities
  readonly #promised: (nodeId: NodeId) => number
  /** For each damaged node, the run in which the damage happened. */
  readonly #damaged = new Map<NodeId, number>()
  /** The number of membership changes in progress. Until they are done, it is unknown which nodes will be voters. */
  #changes = 0

  /**
   * @param majorities every set of voters that counts or may count soon
   * @param promised the last entry that a node may have acknowledged in its earlier runs
   */
  constructor(nodes: () => readonly SimNode[], majorities: () => Majorities, promised: (nodeId: NodeId) => number) {
    this.#nodes = nodes
    this.#promised = promised
    this.#majorities = majorities
  }

  /** Whether the node's disk may lack something that it acknowledged. */
  isDamaged(node: SimNode): boolean {
    this.#refresh()
    return this.#damaged.has(node.nodeId)
  }

  /** Whether no node is damaged, so that a membership change cannot leave too few good voters. */
  get isWhole(): boolean {
    this.#refresh()
    return this.#damaged.size === 0
  }

  /**
   * Whether a disk may be damaged now. A damaged node may not be damaged again, because then it would be unknown when
   * it has recovered.
   */
  mayDamage(node: SimNode): boolean {
    this.#refresh()
    const { nodeId } = node
    if (this.#changes > 0 || this.#damaged.has(nodeId)) return false
    return this.#majorities().every((voters) => {
      const harmed = voters.filter((voter) => voter === nodeId || this.#damaged.has(voter)).length
      return voters.includes(nodeId) && harmed <= Math.floor((voters.length - 1) / 2)
    })
  }

  /** Call this before durable bytes are damaged. */
  noteDamage(node: SimNode): void {
    this.#damaged.set(node.nodeId, node.incarnation)
  }

  /** The machine is lost with its data. It counts as damaged until it is no longer a voter. */
  noteLoss(node: SimNode): void {
    this.#damaged.set(node.nodeId, Number.POSITIVE_INFINITY)
  }

  /** An operator begins to change the members. Call the returned function when the change is over. */
  beginChange(): () => void {
    this.#changes++
    return () => {
      this.#changes--
    }
  }

  #refresh(): void {
    const voters = new Set(this.#majorities().flat())
    for (const node of this.#nodes()) {
      const since = this.#damaged.get(node.nodeId)
      if (since === undefined) continue
      const status = node.incarnation > since ? node.server?.replica.status().raft : undefined
      // Damage that looked like a torn write is cut off silently. So the node has everything that it acknowledged only
      // when it has caught up.
      const hasAll = status !== undefined && !status.doubtful && status.commitIndex >= this.#promised(node.nodeId)
      // A planned misdirected write may still happen, even in a later process.
      const isWell = hasAll && node.disk.misdirectBy === undefined
      if (isWell || (since === Number.POSITIVE_INFINITY && !voters.has(node.nodeId))) this.#damaged.delete(node.nodeId)
    }
  }
}
