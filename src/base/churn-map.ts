const DELETES_MIN = 512

/**
 * Not an object literal. If a literal's first instances live long, as they do while a process opens its connections, V8 allocates all later
 * ones in the old generation, together with their values. Those keep their transactions alive until a full collection.
 */
class Box<V> {
  value: V | undefined

  constructor(value: V) {
    this.value = value
  }
}

/**
 * A map for entries that live for milliseconds, such as open transactions.
 *
 * V8 replaces the table of a `Map` when it has filled with deleted entries, and the old table keeps its values and a
 * link to the new one. Once one such table is in the old generation, all later entries survive until a full collection.
 * This map breaks the chain by copying itself periodically, at an amortized cost of less than one entry per `delete`.
 * Until then the old tables keep only empty boxes, and not the values with all that these refer to.
 */
export class ChurnMap<K, V extends object> {
  #map = new Map<K, Box<V>>()
  #deletes = 0

  get size(): number {
    return this.#map.size
  }

  get(key: K): V | undefined {
    return this.#map.get(key)?.value
  }

  has(key: K): boolean {
    return this.#map.has(key)
  }

  set(key: K, value: V): void {
    this.#map.set(key, new Box(value))
  }

  delete(key: K): void {
    const box = this.#map.get(key)
    if (box === undefined) return
    box.value = undefined
    this.#map.delete(key)
    this.#deletes += 1
    if (this.#deletes < DELETES_MIN + 2 * this.#map.size) return
    this.#map = new Map(this.#map)
    this.#deletes = 0
  }

  clear(): void {
    this.#map.clear()
  }

  /** In insertion order. The loop must not change the map. */
  keys(): Iterable<K> {
    return this.#map.keys()
  }

  /**
   * Iterates in insertion order. The loop may change the map: it never sees a deleted entry, but may miss an added one.
   */
  *values(): Iterable<V> {
    for (const key of this.#map.keys()) {
      const value = this.get(key)
      if (value !== undefined) yield value
    }
  }
}
