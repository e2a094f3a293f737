import type { NodeId } from '../../../base/index.ts'
import { assert } from '../../../base/index.ts'
import { type LogIndex, NO_INDEX, type ReadKey } from '../../../protocol/raft-messages.ts'
import type { ReadId } from '../types.ts'

/** A read of this node, or one that another node forwarded. */
export type WaitingRead =
  | { readonly kind: 'own'; readonly readId: ReadId }
  | { readonly kind: 'forwarded'; readonly from: NodeId; readonly readKey: ReadKey }

/**
 * The linearizable reads that wait until a quorum confirms this leader (ReadIndex, thesis §6.4), in batches.
 *
 * Each AppendEntries carries the number of the current round. A majority that echoes the number proves that no later
 * leader existed when the round began. That proves nothing for a read that arrived after the round began, so reads that
 * arrive during a round wait for the next one. One round serves any number of reads.
 *
 * Rounds are numbered per leadership. A node leads a term at most once, and answers of other terms never count, so no
 * number is used twice.
 */
export class Reads {
  #round = 0
  /** The reads that the current round will answer; undefined between rounds. */
  #asked: WaitingRead[] | undefined
  #askedIndex: LogIndex = NO_INDEX
  /** Reads that arrived after the current round began. */
  #waiting: WaitingRead[] = []

  get round(): number {
    return this.#round
  }

  get isRoundUnderWay(): boolean {
    return this.#asked !== undefined
  }

  get isAnyWaiting(): boolean {
    return this.#waiting.length > 0
  }

  add(read: WaitingRead): void {
    this.#waiting.push(read)
  }

  /** Begins a round for all waiting reads. They will be served at `commitIndex`. */
  begin(commitIndex: LogIndex): void {
    assert(this.#asked === undefined, 'at most one round is in progress')
    this.#round++
    this.#asked = this.#waiting
    this.#askedIndex = commitIndex
    this.#waiting = []
  }

  /** Ends the round, which a quorum has echoed: its reads may be served at `index`. */
  finish(): { readonly reads: readonly WaitingRead[]; readonly index: LogIndex } {
    assert(this.#asked !== undefined, 'only a round in progress can finish')
    const reads = this.#asked
    this.#asked = undefined
    return { reads, index: this.#askedIndex }
  }

  /** Removes and returns all unanswered reads, because this node stopped leading. */
  takeAll(): readonly WaitingRead[] {
    const all = [...(this.#asked ?? []), ...this.#waiting]
    this.#asked = undefined
    this.#waiting = []
    return all
  }
}
