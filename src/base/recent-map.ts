/** A map with a limit of entries: a new key beyond it drops the key that was added first. */
export class RecentMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number
  /** Stands before the oldest key. A new iterator would step over the places of all dropped keys again. */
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
    // Below the limit the iterator rests, and a resting iterator keeps each table that the map outgrows in memory.
    if (wasThere) this.#oldest = undefined
    return wasThere
  }

  override clear(): void {
    super.clear()
    this.#oldest = undefined
  }
}
