import { type Document, isMap, isNode, isScalar, LineCounter } from 'yaml'
import { ConfigError } from '../../base/index.ts'
import { parseYaml } from './config-yaml.ts'

export type Path = readonly PropertyKey[]

/** A problem at a key; a subset of zod's issues. */
export interface ConfigIssue {
  readonly path: Path
  readonly message: string
  readonly code?: string | undefined
  readonly keys?: readonly string[]
}

/** A flag's value, which replaces the file's: `['raft', 'heartbeatMs']` → 100. */
export type FlagOverride = { readonly path: readonly string[]; readonly value: unknown; readonly flag: string }

/** A parsed YAML document that knows the line of each key. */
export class ConfigSource {
  readonly #name: string
  readonly #lines = new LineCounter()
  readonly #document: Document
  readonly #flags = new Map<string, string>()
  #value: unknown

  /** @throws ConfigError if it is not YAML with keys and values */
  constructor(name: string, text: string) {
    const { document, value } = parseYaml(name, text, this.#lines)
    this.#name = name
    this.#document = document
    this.#value = value ?? {}
    if (!isRecord(this.#value)) throw new ConfigError(`${name}: expected keys and values, such as "cluster: trips"`)
  }

  override({ path, value, flag }: FlagOverride): void {
    this.#value = withValue(this.#value, path, value)
    this.#flags.set(path.join('.'), flag)
  }

  value(): unknown {
    return this.#value
  }

  /** A value's source text, because YAML reads `True` as a boolean. Undefined for flags, lists and maps. */
  sourceText(path: Path): string | undefined {
    const node = this.#document.getIn(path, true)
    return isScalar(node) && !this.#flags.has(path.join('.')) ? node.source : undefined
  }

  error(issues: readonly ConfigIssue[]): ConfigError {
    const lines = issues.flatMap((issue) => {
      if (issue.keys === undefined) return [this.#describe(issue.path, rewordZodMessage(issue.message))]
      return issue.keys.map((key) => this.#describe([...issue.path, key], explainUnknownKey(key)))
    })
    const head = `the configuration has ${lines.length === 1 ? 'a mistake' : `${lines.length} mistakes`}:`
    return new ConfigError([head, ...lines.map((line) => `  ${line}`)].join('\n'))
  }

  #describe(path: Path, message: string): string {
    const key = path
      .map((part) => (typeof part === 'number' ? `[${part}]` : `.${String(part)}`))
      .join('')
      .replace(/^\./, '')
    return `${this.#where(path)}: ${key || 'the file'}: ${message}`
  }

  /** `file:line:column` of the key, or of its nearest parent in the file. */
  #where(path: Path): string {
    const flag = this.#flags.get(path.map(String).join('.'))
    if (flag !== undefined) return flag
    for (let depth = path.length; depth > 0; depth--) {
      const offset = this.#offsetOf(path.slice(0, depth))
      if (offset === undefined) continue
      const { line, col } = this.#lines.linePos(offset)
      return `${this.#name}:${line}:${col}`
    }
    return this.#name
  }

  #offsetOf(path: Path): number | undefined {
    const parent = this.#document.getIn(path.slice(0, -1), true)
    const last = path.at(-1)
    if (isMap(parent)) {
      const pair = parent.items.find((item) => isNode(item.key) && String(item.key) === String(last))
      if (pair !== undefined && isNode(pair.key)) return pair.key.range?.[0]
    }
    const node = this.#document.getIn(path, true)
    return isNode(node) ? node.range?.[0] : undefined
  }
}

export const DIGITS_ONLY = 'write digits only, without separators or a unit'

/** In `{ keepCount: 250,000 }`, the comma ends the value, and `000` is another key. */
function explainUnknownKey(key: string): string {
  return /^\d/.test(key)
    ? `follows a comma, which ends a number; ${DIGITS_ONLY}`
    : 'is an unknown key; check its spelling'
}

/** zod's message for a missing key. */
const ABSENT = /^Invalid input: expected (.+), received undefined$/

/** zod's message for a key without a value. */
const EMPTY = /^Invalid input: expected (.+), received null$/

function rewordZodMessage(message: string): string {
  return message
    .replace(ABSENT, 'is missing; set it in the file or with its flag (expected: $1)')
    .replace(EMPTY, 'has no value; add one, or remove the key (expected: $1)')
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/**
 * A copy of `parent` with `value` at `path`. A parent that is not a mapping is left unchanged, so that the schema
 * reports it.
 */
function withValue(parent: unknown, [key, ...rest]: readonly string[], value: unknown): unknown {
  if (key === undefined) return value
  const record = parent ?? {}
  return isRecord(record) ? { ...record, [key]: withValue(record[key], rest, value) } : parent
}
