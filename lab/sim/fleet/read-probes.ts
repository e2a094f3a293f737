import type { Prng } from '../../../src/base/index.ts'
import type { SimWorld } from '../kernel/world.ts'
import type { SimNode } from './node.ts'

/** The coordinators that are read. */
interface ReadFleet {
  readonly nodes: readonly SimNode[]
  readonly raftChecks: { readonly committedIndex: number }
}

/** The average pause between two reads. */
const PAUSE_MS = 250

/**
 * Reads at random coordinators, and checks that each read is linearizable: when it ends, its node has applied
 * everything that any node had applied when it began (thesis §6.4). A read at a paused process begins when the process
 * continues, with its outdated state.
 */
export class ReadProbes {
  readonly #world: SimWorld
  readonly #fleet: ReadFleet
  readonly #random: Prng

  constructor(world: SimWorld, fleet: ReadFleet) {
    this.#world = world
    this.#fleet = fleet
    this.#random = world.random('reads')
  }

  start(): void {
    this.#world.after(this.#random.below(2 * PAUSE_MS), () => {
      this.#read(this.#random.pick(this.#fleet.nodes))
      this.start()
    })
  }

  #read(node: SimNode): void {
    const { process, server } = node
    if (process === undefined || server === undefined) return
    const { raftChecks } = this.#fleet
    this.#world.dispatch(process, () => {
      const floor = raftChecks.committedIndex
      server.replica.readBarrier().then(
        () => {
          const { appliedIndex } = server.replica
          if (!process.alive || appliedIndex >= floor) return
          const what = `${node.name} answers a read at ${appliedIndex} that began when ${floor} was applied elsewhere`
          this.#world.fail('linearizableRead', what)
        },
        () => {},
      )
    })
  }
}
