import type { NodeId } from '../../base/index.ts'
import type { ReadId } from '../raft/index.ts'
import { NotLeaderError } from './errors.ts'

/** Waiting linearizable reads. Those of one turn share one ReadIndex request, and one promise. */
export class ReadBarriers {
  #arriving: PromiseWithResolvers<void> | undefined
  readonly #asked = new Map<ReadId, PromiseWithResolvers<void>>()
  #lastReadId = 0

  /** Joins the next batch. */
  add(): Promise<void> {
    this.#arriving ??= Promise.withResolvers<void>()
    return this.#arriving.promise
  }

  /** Returns the id of a batch with all reads since the last call; undefined when there are none. */
  takeBatch(): ReadId | undefined {
    if (this.#arriving === undefined) return undefined
    this.#lastReadId++
    const readId = this.#lastReadId as ReadId
    this.#asked.set(readId, this.#arriving)
    this.#arriving = undefined
    return readId
  }

  /** Raft's index for this batch is applied. */
  resolve(readId: ReadId): void {
    this.#asked.get(readId)?.resolve()
    this.#asked.delete(readId)
  }

  refuse(readId: ReadId, leader: NodeId | undefined): void {
    this.#asked.get(readId)?.reject(new NotLeaderError(leader))
    this.#asked.delete(readId)
  }

  /** Refuses all reads. */
  refuseAll(): void {
    this.takeBatch()
    for (const readId of this.#asked.keys()) this.refuse(readId, undefined)
  }
}
