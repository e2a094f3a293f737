import type { RecoveredState } from '../../../src/consensus/raft/index.ts'
import type { SnapshotPosition } from '../../../src/protocol/raft-messages.ts'

/** The terms of one node's log, reconstructed from the effects of its core. Each run of the node has a new one. */
export class NodeLog {
  #baseIndex: number
  #baseTerm: number
  /** The term of entry `index` is at `index - baseIndex - 1`. */
  #terms: number[] = []

  constructor({ baseIndex, baseTerm, termRuns, lastIndex }: RecoveredState) {
    this.#baseIndex = baseIndex
    this.#baseTerm = baseTerm
    for (const [i, { term, firstIndex }] of termRuns.entries()) {
      const end = termRuns[i + 1]?.firstIndex ?? lastIndex + 1
      for (let index: number = firstIndex; index < end; index++) this.#terms.push(term)
    }
  }

  get baseIndex(): number {
    return this.#baseIndex
  }

  /** The term of an entry; undefined outside of the log. */
  termAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseTerm
    return this.#terms[index - this.#baseIndex - 1]
  }

  /** Replaces this entry and removes all later ones (§5.3). */
  write(index: number, term: number): void {
    const at = index - this.#baseIndex - 1
    if (at < 0) return
    this.#terms.length = Math.min(this.#terms.length, at)
    this.#terms[at] = term
  }

  /** The log now begins after a snapshot, and all its entries are dropped. */
  beginAt({ index, term }: SnapshotPosition): void {
    this.#terms = []
    this.#baseIndex = index
    this.#baseTerm = term
  }
}
