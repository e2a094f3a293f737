import type { ReadKey } from '../../../protocol/raft-messages.ts'
import type { ReadId } from '../types.ts'

/**
 * The unanswered reads that this node forwarded to its leader (thesis §6.4, end). An answer can come late, twice or
 * never. Because no key is used twice, it is never taken for the answer to another read.
 */
export class ForwardedReads {
  readonly #waiting = new Map<ReadKey, { readonly readId: ReadId; ticksLeft: number }>()
  #nextKey: ReadKey

  constructor(firstKey: ReadKey) {
    this.#nextKey = firstKey
  }

  /** Adds a read that waits at most `ticks`. */
  add(readId: ReadId, ticks: number): ReadKey {
    const readKey = this.newKey()
    this.#waiting.set(readKey, { readId, ticksLeft: ticks })
    return readKey
  }

  newKey(): ReadKey {
    const readKey = this.#nextKey
    this.#nextKey = (readKey + 1) as ReadKey
    return readKey
  }

  /** Removes and returns the read with this key. */
  take(readKey: ReadKey): ReadId | undefined {
    const read = this.#waiting.get(readKey)
    this.#waiting.delete(readKey)
    return read?.readId
  }

  /** Removes and returns all waiting reads. */
  takeAll(): readonly ReadId[] {
    const readIds = [...this.#waiting.values()].map(({ readId }) => readId)
    this.#waiting.clear()
    return readIds
  }

  /** Advances by one tick. @returns the reads that expired, which no longer wait */
  tick(): readonly ReadId[] {
    const expired: ReadId[] = []
    for (const [readKey, read] of this.#waiting) {
      read.ticksLeft--
      if (read.ticksLeft > 0) continue
      this.#waiting.delete(readKey)
      expired.push(read.readId)
    }
    return expired
  }

  get count(): number {
    return this.#waiting.size
  }
}
