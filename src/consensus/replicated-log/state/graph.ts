import { isDeepStrictEqual, types } from 'node:util'
import { describeType, isObjectPrototype, stepTo, UnstorableValueError } from '../value-codec.ts'

/**
 * A value as JSON. A JSON primitive represents itself; `[n]` is the object in row n; the rest is `['undefined']`,
 * `['number', 'NaN']` or `['bigint', '10']`.
 */
export type Cell = null | boolean | number | string | readonly [number] | readonly [string, string?]

/** One object. */
export type GraphRow = readonly [
  kind: Kind,
  /**
   * An object's prototype (nothing for `Object.prototype`), a sparse array's length, a date's time, or else the
   * entries.
   */
  contents: readonly Cell[],
  /** Alternating keys and values, in property order. */
  properties: readonly Cell[],
  integrity?: Integrity,
]

/** A state as a flat table, so that neither its depth nor its cycles matter. */
export interface Graph {
  readonly root: Cell
  readonly rows: readonly GraphRow[]
}

/** `sparse`: an array with holes or named properties. */
export type Kind = 'object' | 'array' | 'sparse' | 'map' | 'set' | 'date'
type Key = string | number
export type Integrity = 'frozen' | 'sealed' | 'nonExtensible'

const RULE = 'and a snapshot stores plain objects, arrays, Map, Set, Date and primitives, or one Uint8Array'

export function isReference(cell: Cell | undefined): cell is readonly [number] {
  return Array.isArray(cell) && typeof cell[0] === 'number'
}

/**
 * @param what its name in messages
 * @returns `isJson`: `JSON.parse` of its JSON would be indistinguishable from it
 * @throws UnstorableValueError for a value that cannot be rebuilt exactly
 */
export function graphOf(value: unknown, what: string): Graph & { readonly isJson: boolean } {
  const builder = new GraphBuilder(what)
  const root = builder.cellOf(value, -1, '')
  const rows = builder.rows()
  return { root, rows, isJson: builder.isJson }
}

class GraphBuilder {
  isJson = true
  readonly #what: string
  /** The row of each object. */
  readonly #numbers = new Map<object, number>()
  /** By row: the row and the key where the object was first found. */
  readonly #parents: number[] = []
  readonly #keys: Key[] = []

  constructor(what: string) {
    this.#what = what
  }

  cellOf(value: unknown, parent: number, key: Key): Cell {
    if (value === null || typeof value === 'string' || typeof value === 'boolean') return value
    if (typeof value === 'object') return [this.#numberOf(value, parent, key)]
    if (typeof value === 'number' && Number.isFinite(value) && !Object.is(value, -0)) return value
    this.isJson = false
    if (value === undefined) return ['undefined']
    if (typeof value === 'number' || typeof value === 'bigint') return [typeof value, value === 0 ? '-0' : `${value}`]
    throw this.#unstorable(parent, key, `is ${describeType(value)}`)
  }

  rows(): GraphRow[] {
    const rows: GraphRow[] = []
    // The loop also visits the objects that it adds.
    for (const [object, number] of this.#numbers) rows.push(this.#rowOf(object, number))
    return rows
  }

  #numberOf(object: object, parent: number, key: Key): number {
    const known = this.#numbers.get(object)
    if (known !== undefined) {
      this.isJson = false
      return known
    }
    this.#numbers.set(object, this.#parents.length)
    this.#keys.push(key)
    return this.#parents.push(parent) - 1
  }

  #rowOf(object: object, number: number): GraphRow {
    const kind = kindOf(object)
    if (kind === undefined) throw this.#unstorable(number, '', `is ${describeType(object)}`)
    const integrity = integrityOf(object)
    const contents = this.#contentsOf(kind, object, number)
    const properties = kind === 'array' ? [] : this.#propertiesOf(kind, object, number, integrity)
    const isJson = kind === 'array' || (kind === 'object' && contents.length === 0)
    if (!isJson || integrity !== undefined) this.isJson = false
    return integrity === undefined ? [kind, contents, properties] : [kind, contents, properties, integrity]
  }

  #contentsOf(kind: Kind, object: object, number: number): Cell[] {
    switch (kind) {
      case 'object': {
        const prototype: object | null = Object.getPrototypeOf(object)
        return isObjectPrototype(prototype) ? [] : [this.cellOf(prototype, number, '__proto__')]
      }
      case 'array':
        return (object as unknown[]).map((part, index) => this.cellOf(part, number, index))
      case 'sparse':
        return [(object as unknown[]).length]
      case 'map':
        return [...(object as Map<unknown, unknown>)].flat().map((part) => this.cellOf(part, number, 'entries'))
      case 'set':
        return [...(object as Set<unknown>)].map((part) => this.cellOf(part, number, 'entries'))
      case 'date':
        return [this.cellOf((object as Date).getTime(), number, '')]
    }
  }

  #propertiesOf(kind: Kind, object: object, number: number, integrity: Integrity | undefined): Cell[] {
    const properties: Cell[] = []
    const [symbol] = Object.getOwnPropertySymbols(object)
    if (symbol !== undefined) throw this.#unstorable(number, '', `has the key ${symbol.toString()}`)
    for (const key of Object.getOwnPropertyNames(object)) {
      if (kind === 'sparse' && key === 'length') continue
      const property = Object.getOwnPropertyDescriptor(object, key)!
      const fault = faultOf(property, integrity)
      if (fault !== undefined) throw this.#unstorable(number, key, fault)
      properties.push(key, this.cellOf(property.value, number, key))
    }
    return properties
  }

  #unstorable(parent: number, key: Key, fault: string): UnstorableValueError {
    const keys = key === '' ? [] : [key]
    for (let row = parent; row > 0; row = this.#parents[row]!) keys.push(this.#keys[row]!)
    return new UnstorableValueError(
      `${this.#what}${keys
        .reverse()
        .map((each) => stepTo(`${each}`))
        .join('')} ${fault}, ${RULE}`,
    )
  }
}

/**
 * Undefined for an instance of any other class, including subclasses. Classes are compared by name, because each realm
 * has its own.
 */
function kindOf(object: object): Kind | undefined {
  const prototype: object | null = Object.getPrototypeOf(object)
  if (prototype === Object.prototype && !Array.isArray(object)) return 'object'
  const type: unknown = prototype && Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value
  const name = typeof type === 'function' ? type.name : 'Object'
  if (Array.isArray(object)) return name === 'Array' ? arrayKindOf(object) : undefined
  if (types.isMap(object)) return name === 'Map' ? 'map' : undefined
  if (types.isSet(object)) return name === 'Set' ? 'set' : undefined
  if (types.isDate(object)) return name === 'Date' ? 'date' : undefined
  return name === 'Object' ? 'object' : undefined
}

function integrityOf(object: object): Integrity | undefined {
  if (Object.isExtensible(object)) return undefined
  if (Object.isFrozen(object)) return 'frozen'
  return Object.isSealed(object) ? 'sealed' : 'nonExtensible'
}

function faultOf(property: PropertyDescriptor, integrity: Integrity | undefined): string | undefined {
  if (!('value' in property)) return 'is a getter or setter'
  if (!property.enumerable) return 'is not enumerable'
  if (!property.writable && integrity !== 'frozen') return 'is read-only'
  if (!property.configurable && integrity !== 'frozen' && integrity !== 'sealed') return 'is not configurable'
  return undefined
}

/**
 * Listing the keys would make a string of each index. A copy lacks named properties, and the comparison notices that.
 */
function arrayKindOf(array: readonly unknown[]): Kind {
  for (let index = 0; index < array.length; index++) if (!(index in array)) return 'sparse'
  return isDeepStrictEqual(array, array.slice()) ? 'array' : 'sparse'
}
