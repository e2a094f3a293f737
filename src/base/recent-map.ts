/** A bounded map: when it is full, a new key evicts the oldest one. */
export class RecentMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number
  /** Positioned before the oldest key. A new iterator would have to skip the slots of all evicted keys again. */
  #oldest: Iterator<Key> | undefined

  constructor(sizeMax: number) {
    super()
    this.#sizeMax = sizeMax
  }

  override set(key: Key, value: Value): this {
    super.set(key, value)
    if (this.size <= this.#sizeMax) return this
    this.#oldest ??= this.keys()
    super.delete(this.#oldest.next().value)
    return this
  }

  override delete(key: Key): boolean {
    const wasThere = super.delete(key)
    // Below the limit the iterator is idle, and an idle iterator retains every hash table that the map outgrows.
    if (wasThere) this.#oldest = undefined
    return wasThere
  }

  override clear(): void {
    super.clear()
    this.#oldest = undefined
  }
}
