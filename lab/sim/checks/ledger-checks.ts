import type { NodeId } from '../../../src/base/index.ts'
import type { CoordinatorServer } from '../../../src/coordinator/server/index.ts'
import type { CheckWorld } from './check-world.ts'

/** The limit of remembered digests, one for each index. A node that lags further is compared once it has caught up. */
const REMEMBERED_MAX = 20_000

/** Checks that nodes with the same applied index have equal ledgers. Two replicas that differ once never agree again. */
export class LedgerChecks {
  readonly #world: CheckWorld
  readonly #digests = new Map<number, { readonly digest: string; readonly by: NodeId }>()
  readonly #seen = new Map<CoordinatorServer, number>()

  constructor(world: CheckWorld) {
    this.#world = world
  }

  /** Call this after each macrotask of a node. */
  look(nodeId: NodeId, server: CoordinatorServer): void {
    // Not the core's lastApplied: a node that stops or was removed drops entries that the core has handed over.
    const index = server.replica.appliedIndex
    if (this.#seen.get(server) === index) return
    this.#seen.set(server, index)
    const digest = server.coordinator.digest()
    const known = this.#digests.get(index)
    if (known === undefined) {
      this.#digests.set(index, { digest, by: nodeId })
      if (this.#digests.size > REMEMBERED_MAX) this.#digests.delete(this.#digests.keys().next().value!)
    } else if (known.digest !== digest) {
      this.#world.fail('equalLedgers', `nodes ${known.by} and ${nodeId} differ after index ${index}`)
    }
  }
}
