import { assert } from '../../base/index.ts'
import type { LogIndex } from '../../protocol/raft-messages.ts'

/**
 * The AppendEntries with entries that one follower has not acknowledged yet. A ring buffer, because every message
 * touches it. Acknowledgements are cumulative, so the next one makes up for a lost one.
 */
export class InFlight {
  readonly #messagesMax: number
  readonly #bytesMax: number
  /** The last index of each message, in a ring of #messagesMax slots that is allocated at first use. */
  #lastIndexes = new Float64Array(0)
  #sizes = new Float64Array(0)
  #head = 0
  #count = 0
  #bytes = 0

  constructor(messagesMax: number, bytesMax: number) {
    assert(messagesMax >= 1, 'at least one message must be allowed in flight')
    this.#messagesMax = messagesMax
    this.#bytesMax = bytesMax
  }

  /** True when the leader must wait for an acknowledgement. A single message may exceed the limit of bytes. */
  get isFull(): boolean {
    return this.#count >= this.#messagesMax || (this.#count > 0 && this.#bytes >= this.#bytesMax)
  }

  /** Messages not yet acknowledged. */
  get count(): number {
    return this.#count
  }

  /** Entry bytes not yet acknowledged. */
  get bytes(): number {
    return this.#bytes
  }

  /** Adds a message whose last entry is `lastIndex`. */
  add(lastIndex: LogIndex, bytes: number): void {
    assert(this.#count < this.#messagesMax, 'no message is sent beyond the limit')
    if (this.#lastIndexes.length === 0) {
      this.#lastIndexes = new Float64Array(this.#messagesMax)
      this.#sizes = new Float64Array(this.#messagesMax)
    }
    const at = (this.#head + this.#count) % this.#messagesMax
    this.#lastIndexes[at] = lastIndex
    this.#sizes[at] = bytes
    this.#count++
    this.#bytes += bytes
  }

  /** The follower holds everything up to `matchIndex`. */
  acknowledge(matchIndex: LogIndex): void {
    while (this.#count > 0 && this.#lastIndexes[this.#head]! <= matchIndex) {
      this.#bytes -= this.#sizes[this.#head]!
      this.#head = (this.#head + 1) % this.#messagesMax
      this.#count--
    }
  }

  /** Forgets all messages, because none is expected to arrive any more. */
  clear(): void {
    this.#head = 0
    this.#count = 0
    this.#bytes = 0
  }
}
