import { CodecError } from '../../../base/index.ts'
import { decodeLogValue, encodeLogValue, JSON_KIND, withKind } from '../value-codec.ts'
import { type Cell, type Graph, type GraphRow, graphOf, type Integrity, isReference } from './graph.ts'

// A state, as bytes. Nodes that restore it must behave like those that kept the original, so nothing may be lost.
//
//   u8   0 JSON, 1 bytes (both as in value-codec.ts), 2 graph
//   …    for a graph: the JSON of `{ root, rows }` (graph.ts)
//
// JSON is used whenever it is exact, because it is smaller, and earlier releases read it.

const GRAPH_KIND = 2

/** The name of the state in messages. */
export const STATE = 'snapshot()'

/** @throws UnstorableValueError for a state that cannot be rebuilt exactly */
export function encodeState(state: unknown): Buffer {
  if (state instanceof Uint8Array) return encodeLogValue(state, STATE)
  // More likely a missing `return` than a state.
  if (state === undefined) throw new TypeError(`${STATE} returned undefined; return the whole state`)
  const { root, rows, isJson } = graphOf(state, STATE)
  const json = isJson ? jsonUnlessTooDeep(state) : undefined
  if (json !== undefined) return withKind(JSON_KIND, Buffer.from(json))
  return withKind(GRAPH_KIND, Buffer.from(JSON.stringify({ root, rows })))
}

/** @throws CodecError for bytes that `encodeState` did not return */
export function decodeState(bytes: Buffer): unknown {
  if (bytes[0] !== GRAPH_KIND) return decodeLogValue(bytes)
  try {
    return build(JSON.parse(bytes.toString('utf8', 1)))
  } catch (cause) {
    throw new CodecError('a state of the log is not a valid graph', { cause })
  }
}

function jsonUnlessTooDeep(state: unknown): string | undefined {
  try {
    return JSON.stringify(state)
  } catch (error) {
    if (error instanceof RangeError) return undefined
    throw error
  }
}

const RESTRICT: Readonly<Record<Integrity, (object: object) => void>> = {
  frozen: Object.freeze,
  sealed: Object.seal,
  nonExtensible: Object.preventExtensions,
}

function build({ root, rows }: Graph): unknown {
  const objects = rows.map(emptyObjectOf)
  const read = (cell: Cell): unknown => (isReference(cell) ? objects[cell[0]] : primitiveOf(cell))
  for (const [number, row] of rows.entries()) fill(objects[number]!, row, read)
  return read(root)
}

function primitiveOf(cell: Cell): unknown {
  if (!Array.isArray(cell)) return cell
  const [type, text] = cell
  if (type === 'undefined') return undefined
  return type === 'bigint' ? BigInt(text) : Number(text)
}

function emptyObjectOf([kind, [first = null]]: GraphRow): object {
  switch (kind) {
    case 'object':
      return {}
    case 'array':
      return []
    case 'sparse':
      return new Array(first as number)
    case 'map':
      return new Map()
    case 'set':
      return new Set()
    case 'date':
      return new Date(primitiveOf(first) as number)
  }
}

function fill(object: object, [kind, cells, properties, integrity]: GraphRow, read: (cell: Cell) => unknown): void {
  for (let at = 0; at < properties.length; at += 2) {
    const [key, value] = [properties[at] as string, read(properties[at + 1]!)]
    // Assigning to an inherited key, such as `__proto__`, may not create a property.
    if (key in object)
      Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true })
    else (object as Record<string, unknown>)[key] = value
  }
  const contents = cells.map(read)
  if (kind === 'array') for (const part of contents) (object as unknown[]).push(part)
  if (object instanceof Set) for (const part of contents) object.add(part)
  if (object instanceof Map) for (let at = 0; at < contents.length; at += 2) object.set(contents[at], contents[at + 1])
  if (kind === 'object' && contents.length > 0) Object.setPrototypeOf(object, contents[0] as object | null)
  if (integrity !== undefined) RESTRICT[integrity](object)
}
