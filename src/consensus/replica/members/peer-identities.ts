import type { NodeId } from '../../../base/index.ts'
import type { NodeIdentity } from '../../../protocol/wire/index.ts'
import { NodeStoreChangedError, NodeStoreOldError } from '../../decision-log/index.ts'
import type { PeerRecord } from '../storage/records.ts'

/**
 * The lower bounds of the peers' acknowledgements are written at most this often, and only together with other writes.
 */
const SAVE_EVERY_MS = 5000

/** Why a node's directory cannot be the one that this node knows. */
export type IdentityError = NodeStoreChangedError | NodeStoreOldError

/**
 * Remembers the data directories of the other nodes.
 *
 * A node's votes and acknowledgements are promises, and it remembers them in its directory. A node that comes back with
 * an empty, different or older directory has forgotten some of them. If it voted again, committed entries could be
 * lost.
 *
 * 1. At first contact, the id of a node is durably bound to its directory.
 * 2. `acknowledged` never exceeds an entry that was both committed and acknowledged. An uncommitted tail may
 *    legitimately be overwritten, and then a node has less than it once acknowledged.
 */
export class PeerIdentities {
  readonly #known = new Map<NodeId, PeerRecord>()
  /** The run of each node whose log was checked and found complete. A process forgets nothing while it runs. */
  readonly #admittedRuns = new Map<NodeId, number>()
  /** Records that are not on disk yet. A first contact is urgent, a higher bound is not. */
  readonly #unsaved = new Set<NodeId>()
  #urgent = false
  #savedAtMs = Number.NEGATIVE_INFINITY

  constructor(known: ReadonlyMap<NodeId, PeerRecord>) {
    for (const [nodeId, record] of known) this.#known.set(nodeId, record)
  }

  /** Whether the record of a first contact must be written. */
  get isUrgent(): boolean {
    return this.#urgent
  }

  /** The lowest index that the node's log must have. Read it before, not after, asking the node for its identity. */
  floorOf(nodeId: NodeId): number {
    return this.#known.get(nodeId)?.acknowledged ?? 0
  }

  /** The store id to which a node's id is bound, as far as this node knows. */
  storeIdOf(nodeId: NodeId): string | undefined {
    return this.#known.get(nodeId)?.storeId
  }

  /**
   * Checks an identity that a node sent after `floor` was read. At first contact, `binds` binds its id to its
   * directory. A node that knows of its own loss may have less than it acknowledged, because it does not count until it
   * has the lost entries again.
   *
   * Each run is checked once. A later hello may be outdated: while it waited for its connection, the same process may
   * have acknowledged more over another one.
   */
  check(node: NodeIdentity, floor: number, binds = true): IdentityError | undefined {
    const known = this.#known.get(node.nodeId)
    const run = node.run?.incarnation
    if (known === undefined) {
      if (!binds) return undefined
      this.bind(node.nodeId, node.storeId)
      if (run !== undefined) this.#admittedRuns.set(node.nodeId, run)
      return undefined
    }
    if (known.storeId !== node.storeId) return storeChanged(node, known.storeId)
    const isAdmitted = run !== undefined && this.#admittedRuns.get(node.nodeId) === run
    if (!isAdmitted && node.durableIndex < floor && node.run?.doubtful !== true) return storeOld(node, floor)
    if (run !== undefined) this.#admittedRuns.set(node.nodeId, run)
    return undefined
  }

  /**
   * Binds an id to a directory as the replicated log says. A majority agreed on that, so it replaces what this node saw
   * itself: its first contact may have been with a node that was started with a wrong directory.
   */
  bind(nodeId: NodeId, storeId: string): void {
    const known = this.#known.get(nodeId)
    if (known?.storeId === storeId) return
    this.#known.set(nodeId, { nodeId, storeId, acknowledged: 0 })
    this.#admittedRuns.delete(nodeId)
    this.#unsaved.add(nodeId)
    this.#urgent = true
  }

  /** Records that the node acknowledged `index`, which is committed. */
  raise(nodeId: NodeId, index: number): void {
    const known = this.#known.get(nodeId)
    if (known === undefined || index <= known.acknowledged) return
    this.#known.set(nodeId, { ...known, acknowledged: index })
    this.#unsaved.add(nodeId)
  }

  /** The records to write now. Call it when something else is written too, or a first contact is urgent. */
  takeUnsaved(nowMs: number): readonly PeerRecord[] {
    if (this.#unsaved.size === 0) return []
    if (!this.#urgent && nowMs - this.#savedAtMs < SAVE_EVERY_MS) return []
    const records = [...this.#unsaved].map((nodeId) => this.#known.get(nodeId)!)
    this.#unsaved.clear()
    this.#urgent = false
    this.#savedAtMs = nowMs
    return records
  }
}

/** @param known the store id to which the node's id is bound */
export function storeChanged({ nodeId, storeId }: NodeIdentity, known: string): NodeStoreChangedError {
  return new NodeStoreChangedError(`node ${nodeId} is known with another data directory (${known}, now ${storeId})`)
}

function storeOld({ nodeId, durableIndex }: NodeIdentity, floor: number): NodeStoreOldError {
  return new NodeStoreOldError(
    `node ${nodeId} came with a log that ends at entry ${durableIndex}, but acknowledged entry ${floor} before`,
  )
}
