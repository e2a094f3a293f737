const DELETES_MIN = 512

/**
 * A map for entries that live for milliseconds, such as open transactions.
 *
 * V8 replaces the table of a `Map` when it has filled with deleted entries, and the old table keeps its values and a
 * link to the new one. Once one such table is in the old generation, all later entries survive until a full collection.
 * This map breaks the chain by copying itself periodically, at an amortized cost of less than one entry per `delete`.
 */
export class ChurnMap<K, V extends object> {
  #map = new Map<K, V>()
  #deletes = 0

  get size(): number {
    return this.#map.size
  }

  get(key: K): V | undefined {
    return this.#map.get(key)
  }

  has(key: K): boolean {
    return this.#map.has(key)
  }

  set(key: K, value: V): void {
    this.#map.set(key, value)
  }

  delete(key: K): void {
    this.#map.delete(key)
    this.#deletes += 1
    if (this.#deletes < DELETES_MIN + 2 * this.#map.size) return
    this.#map = new Map(this.#map)
    this.#deletes = 0
  }

  clear(): void {
    this.#map.clear()
  }

  /**
   * Iterates in insertion order. The loop may change the map: it never sees a deleted entry, but may miss an added one.
   */
  *values(): Iterable<V> {
    for (const key of this.#map.keys()) {
      const value = this.#map.get(key)
      if (value !== undefined) yield value
    }
  }
}
