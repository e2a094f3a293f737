import { assert } from '../../../base/index.ts'
import { OrderedMap, type Span } from '../locks/index.ts'
import { KvStoreFailedError } from './errors.ts'
import type { KeyChange } from './records.ts'
import type { KvStore } from './store.ts'

/** Approximate memory per key besides its bytes. */
const ENTRY_BYTES = 64

type Layer = OrderedMap<Buffer | undefined>

/**
 * All committed data: the store, and in memory what was committed since the last checkpoint.
 *
 * During a checkpoint, the data to be written is frozen in a second layer below the newest. Readers look there before
 * the store, so it does not matter how much of it the store already has.
 */
export class CommittedData {
  readonly store: KvStore
  /** Called when the store can't be read, because a participant with damaged data must stop. */
  onFailure: ((error: KvStoreFailedError) => void) | undefined
  #newest: Layer = new OrderedMap()
  #frozen: Layer | undefined
  #bytes = 0

  constructor(store: KvStore) {
    this.store = store
  }

  /** Approximate memory of the newest layer. */
  get bytes(): number {
    return this.#bytes
  }

  get(key: string): Buffer | undefined {
    for (const layer of [this.#newest, this.#frozen]) if (layer?.has(key)) return layer.get(key)
    try {
      return this.store.get(key)
    } catch (error) {
      throw this.#failed(error)
    }
  }

  /** Keys and values in order. The data must not change during the iteration. */
  *entries(span: Span): Generator<readonly [string, Buffer]> {
    const layers = [this.#newest.entries(span.from, span.to)]
    if (this.#frozen !== undefined) layers.push(this.#frozen.entries(span.from, span.to))
    for (const [key, value] of merged([...layers, this.#stored(span)])) {
      if (value !== undefined) yield [key, value]
    }
  }

  apply(effects: readonly KeyChange[]): void {
    for (const { key, value } of effects) {
      this.#newest.set(key, value)
      this.#bytes += ENTRY_BYTES + key.length + (value?.length ?? 0)
    }
  }

  /** Freezes the data committed so far and returns it, to write it to the store. */
  freeze(): Iterable<readonly [string, Buffer | undefined]> {
    assert(this.#frozen === undefined, 'one write of the store at a time')
    this.#frozen = this.#newest
    this.#newest = new OrderedMap()
    this.#bytes = 0
    return this.#frozen.entries()
  }

  /** Drops the frozen data, which is in the store now. */
  thaw(): void {
    this.#frozen = undefined
  }

  *#stored(span: Span): Generator<readonly [string, Buffer]> {
    try {
      yield* this.store.entries(span)
    } catch (error) {
      throw this.#failed(error)
    }
  }

  #failed(error: unknown): unknown {
    if (error instanceof KvStoreFailedError) this.onFailure?.(error)
    return error
  }
}

/** Merges sorted iterables; for equal keys, the entry of the first iterable wins. */
export function* merged<V>(rows: readonly Iterable<readonly [string, V]>[]): Generator<readonly [string, V]> {
  const walks = rows.map((row) => row[Symbol.iterator]())
  const heads = walks.map((walk) => walk.next())
  try {
    for (;;) {
      let first: readonly [string, V] | undefined
      for (const head of heads) if (!head.done && (first === undefined || head.value[0] < first[0])) first = head.value
      if (first === undefined) return
      yield first
      for (const [index, head] of heads.entries()) {
        if (!head.done && head.value[0] === first[0]) heads[index] = walks[index]!.next()
      }
    }
  } finally {
    for (const walk of walks) walk.return?.()
  }
}
