import { createHash } from 'node:crypto'
import { type Cell, type Graph, type GraphRow, graphOf, isReference } from './graph.ts'
import { STATE } from './state-codec.ts'

/** A longer summary of an object is replaced by its hash. */
const SUMMARY_LENGTH_MAX = 512

/**
 * A hash of a state's values, prototypes and order of keys. Nodes of different releases compare it, so it must not
 * change.
 *
 * It ignores whether equal objects are one object, and whether they are frozen: a node that has restored a snapshot has
 * a copy where the others have a constant of the program, and that is no divergence.
 *
 * @throws UnstorableValueError
 */
export function stateDigest(state: unknown): string {
  return hash(state instanceof Uint8Array ? `bytes#${hash(state)}` : summarize(graphOf(state, STATE)))
}

/** Summarizes each object once, after its parts. Uses an explicit stack, because a state may be of any depth. */
function summarize({ root, rows }: Graph): string {
  const summaries = new Array<string | undefined>(rows.length)
  /** Rows to enter; as `~row`, rows whose parts are done. */
  const stack = isReference(root) ? [root[0]] : []
  let depth = 0
  const textOf = (cell: Cell): string => (isReference(cell) ? summaries[cell[0]]! : JSON.stringify(cell))
  for (let number = stack.pop(); number !== undefined; number = stack.pop()) {
    if (number < 0) {
      summaries[~number] = summaryOf(rows[~number]!, textOf)
      depth--
    } else if (summaries[number] === undefined) {
      // The placeholder for cyclic references to this object.
      summaries[number] = `^${depth++}`
      stack.push(~number)
      const [, contents, properties] = rows[number]!
      for (const cell of contents) if (isReference(cell)) stack.push(cell[0])
      for (const cell of properties) if (isReference(cell)) stack.push(cell[0])
    }
  }
  return textOf(root)
}

function summaryOf([kind, contents, properties]: GraphRow, textOf: (cell: Cell) => string): string {
  const listOf = (cells: readonly Cell[]): string =>
    cells.some(isReference) ? `[${cells.map(textOf).join()}]` : JSON.stringify(cells)
  const summary = kind + listOf(contents) + listOf(properties)
  return summary.length > SUMMARY_LENGTH_MAX ? `#${hash(summary)}` : summary
}

function hash(data: string | Uint8Array): string {
  return createHash('sha256').update(data).digest('hex')
}
