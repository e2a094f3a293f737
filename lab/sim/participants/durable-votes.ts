import { type Txid, txidToBytes } from '../../../src/base/index.ts'
import type { SimDisk } from '../disk/sim-disk.ts'
import type { SimWorld } from '../kernel/world.ts'

/** The distance from a record's type to its payload (wal/format.ts). Every vote's payload begins with a txid. */
const TYPE_BEFORE = 5
const TXID_BYTES = 16

/**
 * P4: a vote to commit is on the platter before it is sent. When a participant's vote is passed to the network, this
 * checks the durable bytes of the participant's log. Bytes in the page cache do not count.
 */
export class DurableVotes {
  readonly #world: SimWorld
  readonly #disk: SimDisk
  readonly #directory: string
  readonly #types: readonly number[]
  readonly #onVote: () => void
  /** Later repeats may be answered from memory, after the branch has ended. */
  readonly #seen = new Set<string>()

  /**
   * @param types the types of records that contain a vote to commit
   * @param onVote called after the first vote for each branch
   */
  constructor(world: SimWorld, disk: SimDisk, directory: string, types: readonly number[], onVote: () => void) {
    this.#world = world
    this.#disk = disk
    this.#directory = directory
    this.#types = types
    this.#onVote = onVote
  }

  /** The participant sends a vote to commit. */
  sent(by: string, txid: Txid, branch: number): void {
    const key = `${txid}/${branch}`
    if (this.#seen.has(key)) return
    this.#seen.add(key)
    if (!this.#isDurable(txid)) {
      this.#world.fail('P4', `${by} votes "commit" for branch ${branch} of ${txid}, and that is not on its disk`)
    }
    this.#onVote()
  }

  #isDurable(txid: Txid): boolean {
    const bytes = Buffer.alloc(TXID_BYTES)
    txidToBytes(txid, bytes, 0)
    for (const [, { synced }] of this.#disk.files(this.#directory)) {
      const durable = synced.toBuffer()
      for (let at = durable.indexOf(bytes); at >= 0; at = durable.indexOf(bytes, at + 1)) {
        if (this.#types.includes(durable[at - TYPE_BEFORE] ?? 0)) return true
      }
    }
    return false
  }
}
