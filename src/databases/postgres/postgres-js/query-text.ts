import { refuse } from '../../sql/index.ts'
import { inlined, withParameters } from '../local-settings.ts'
import { privateSource } from './internals.ts'
import type { Source } from './shapes.ts'

const SOURCE = Symbol('source')

interface Rendering {
  /** See `Call.withValues`. */
  readonly withValues?: boolean
  /** Treats a fragment that can't be read as a parameter, instead of refusing it. */
  readonly skipsUnknown?: boolean
  /** Called with each query or helper that becomes a part of the SQL. */
  readonly visit?: (part: object) => void
}

export function setSource<T extends object>(made: T, source: Source): T {
  ;(made as { [SOURCE]?: Source })[SOURCE] = source
  return made
}

/** @throws UnsafeCallError if the original function made the query, and its private members are unknown */
export function knownSource(query: object): Source {
  const source = sourceOf(query)
  if (source !== undefined) return source
  throw refuse(
    "with this version of postgres.js, Concordat can't read a fragment of the original function; make it with the wrapped one",
  )
}

function sourceOf(value: object): Source | undefined {
  return (value as { [SOURCE]?: Source })[SOURCE] ?? privateSource(value)
}

/** The SQL as the driver will build it, except for the numbers of parameters and the column names of helpers. */
export function textOf(source: Source, how: Rendering = {}): string {
  switch (source.kind) {
    case 'template':
      return source.strings.reduce((text, next, index) => text + valueText(source.values[index - 1], how) + next)
    case 'text':
      return how.withValues ? withParameters(source.text, source.values) : source.text
    case 'join':
      return ` ${source.values.map((item) => valueText(item, how)).join(` ${valueText(source.separator, how)} `)} `
    case 'batch':
      return source.values.map((part) => valueText(part, how)).join('\n;')
    case 'name':
      return source.quoted
    case 'helper':
      return `(${fragmentsIn(source.content).map((fragment) => valueText(fragment, how))})`
    // A file is read before it is sent, and can't be a fragment.
    case 'file':
      return ''
  }
}

function valueText(value: unknown, how: Rendering): string {
  if (typeof value === 'object' && value !== null) {
    if (Array.isArray(value) && isFragment(value[0])) return value.map((each) => ` ${valueText(each, how)}`).join('')
    const source = isFragment(value) && !how.skipsUnknown ? knownSource(value) : sourceOf(value)
    if (source !== undefined) {
      how.visit?.(value)
      return textOf(source, how)
    }
  }
  return how.withValues ? inlined(value) : '$1'
}

/** The fragments in a row or in a list of rows. */
function fragmentsIn(content: unknown): readonly unknown[] {
  const cellsOf = (row: unknown): readonly unknown[] =>
    typeof row !== 'object' || row === null || isFragment(row) || ArrayBuffer.isView(row) ? [row] : Object.values(row)
  return [content]
    .flat()
    .flatMap((row) => cellsOf(row).filter((cell) => isFragment(Array.isArray(cell) ? cell[0] : cell)))
}

function isFragment(value: unknown): boolean {
  const { then, execute } = (value ?? {}) as { readonly then?: unknown; readonly execute?: unknown }
  return typeof then === 'function' && typeof execute === 'function'
}
