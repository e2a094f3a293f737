/** Records the members of objects, and puts them back in place, so that references which the application holds stay valid. */
export class Snapshot {
  readonly #seen = new Set<object>()
  readonly #undos: (() => void)[] = []
  readonly #special: (value: object, snapshot: Snapshot) => boolean

  /** @param special records an object of the ORM's own kinds, and returns false for any other */
  constructor(special: (value: object, snapshot: Snapshot) => boolean = () => false) {
    this.#special = special
  }

  /** An empty one for the same ORM. */
  another(): Snapshot {
    return new Snapshot(this.#special)
  }

  /** Records these members of `owner`, and the plain data that they lead to. */
  members(owner: object, keys: readonly PropertyKey[]): this {
    for (const key of keys) {
      const value: unknown = Reflect.get(owner, key)
      this.#undos.push(() => Reflect.get(owner, key) === value || Reflect.set(owner, key, value))
      this.value(value)
    }
    return this
  }

  /** Records plain objects, arrays, maps, sets and dates at any depth. Instances of other classes are kept by reference. */
  value(value: unknown): void {
    if (typeof value !== 'object' || value === null || this.#seen.has(value)) return
    this.#seen.add(value)
    if (this.#special(value, this)) return
    if (value instanceof Map) this.#map(value)
    else if (value instanceof Set) this.#set(value)
    else if (value instanceof Date) this.#undos.push(Date.prototype.setTime.bind(value, value.getTime()))
    else if (Array.isArray(value) || isPlain(value)) this.properties(value)
  }

  /** Records all own properties, so that those which are added later are removed. */
  properties(owner: object): void {
    const before = Object.getOwnPropertyDescriptors(owner)
    this.#undos.push(() => {
      for (const key of Reflect.ownKeys(owner)) if (!Object.hasOwn(before, key)) Reflect.deleteProperty(owner, key)
      Object.defineProperties(owner, before)
    })
    for (const { value, enumerable } of Object.values(before)) if (enumerable) this.value(value)
  }

  restore(): void {
    for (const undo of this.#undos) undo()
  }

  /** The methods of a subclass may track changes, so they are bypassed. */
  #map(map: Map<unknown, unknown>): void {
    const entries = [...Map.prototype.entries.call(map)]
    this.#undos.push(() => {
      Map.prototype.clear.call(map)
      for (const [key, value] of entries) Map.prototype.set.call(map, key, value)
    })
    for (const [, value] of entries) this.value(value)
  }

  #set(set: Set<unknown>): void {
    const values = [...set]
    this.#undos.push(() => {
      set.clear()
      for (const value of values) set.add(value)
    })
  }
}

/** Also true for the objects of another realm, as under Jest. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === null || Object.getPrototypeOf(prototype) === null
}

/** Whether the application can change `value` without the ORM noticing. */
export function isMutable(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false
  return Array.isArray(value) || value instanceof Map || value instanceof Date || isPlain(value)
}
