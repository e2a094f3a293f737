import { createHash } from 'node:crypto'
import { inspect } from 'node:util'
import type { BranchSettings, Call, LocalSettings } from '../sql/index.ts'
import { BLANK, markStarts, START, warnOnce } from '../sql/index.ts'
import type { Run } from './driver.ts'

const MAY_SET = /\bset_config\b|\blocal\b|(?:^|;)\s*set\b/i

const PART = String.raw`(?:"[^"]+"|[\w$]+)`
const SETTING = String.raw`(time\s+zone|session\s+authorization|xml\s+option|${PART}(?:\.${PART})*)`
const SET_LOCAL = String.raw`\bset\b${BLANK}local\b${BLANK}${SETTING}`
const SET_SESSION = String.raw`${START}set(?!${BLANK}local\b)\s+(?:session\s+(?!authorization))?${SETTING}`
const CHANGE = new RegExp(String.raw`${SET_LOCAL}|${SET_SESSION}|\bset_config\s*\(`, 'gi')

/** The settings that the special forms of SET change. Changing the session's user resets the role, too. */
const SPECIAL: Readonly<Record<string, readonly string[]>> = {
  'time zone': ['timezone'],
  'session authorization': ['role', 'session_authorization'],
  session_authorization: ['role', 'session_authorization'],
  'xml option': ['xmloption'],
  schema: ['search_path'],
  names: ['client_encoding'],
}

const LITERAL = /^[\s(]*'([^']*)'[\s)]*(?:::\s*\w+[\s)]*)?$/
const FALSE = /^[\s(']*(?:f|false|off|no|0)\b/i

/** A change of a setting. Without a name, it is computed by the server. */
interface Change {
  readonly name: string | undefined
  readonly isLocal: boolean
}

/** See `BranchSettings`. */
export class PostgresSettings implements BranchSettings {
  readonly #run: Run
  /** The last change of each setting. */
  #changes: Map<string, { readonly isLocal: boolean; readonly text: string; readonly sender: object }> | undefined

  constructor(run: Run) {
    this.#run = run
  }

  note(call: Pick<Call<never>, 'text' | 'withValues'>, sender: object): void {
    for (const { name, isLocal } of changesIn(call)) {
      this.#changes ??= new Map()
      for (const each of settingsNamed(name)) this.#changes.set(each, { isLocal, text: textOf(call), sender })
    }
  }

  overriddenBy(call: Pick<Call<never>, 'text' | 'withValues'>, sender: object): readonly string[] {
    const names = changesIn(call).flatMap(({ name, isLocal }) => (isLocal ? [] : settingsNamed(name)))
    return names.filter((name) => {
      const last = this.#changes?.get(name)
      return last !== undefined && last.sender !== sender && last.text !== textOf(call)
    })
  }

  async preserve(names: readonly string[], send: () => unknown): Promise<unknown> {
    const scope = this.nested()
    await scope.record(names.filter((name) => this.#changes?.get(name)?.isLocal))
    const result = await send()
    await scope.restore()
    return result
  }

  nested(): NestedSettings {
    return new NestedSettings(this.#run)
  }
}

/**
 * What `SET LOCAL` and `set_config(…, true)` change in a nested transaction. On a connection of its own these settings
 * would end with its COMMIT, but they outlive the release of a savepoint. PostgreSQL lists neither custom settings nor
 * the role, so the names come from the statements.
 */
class NestedSettings implements LocalSettings {
  readonly #run: Run
  /** The earlier values, in the order of the first changes. */
  readonly #before = new Map<string, unknown>()

  constructor(run: Run) {
    this.#run = run
  }

  before(call: Pick<Call<never>, 'text' | 'withValues'>): Promise<void> | undefined {
    const names = new Set<string>()
    for (const { name, isLocal } of changesIn(call)) {
      if (name === undefined && isLocal) warnOfComputedName()
      for (const each of settingsNamed(name)) {
        if (isLocal && !this.#before.has(each)) names.add(each)
        else if (!isLocal && !names.delete(each)) this.#before.delete(each)
      }
    }
    return names.size === 0 ? undefined : this.record([...names])
  }

  /** In reverse order, so that each setting is restored by the role that changed it. */
  async restore(): Promise<void> {
    const statements = [...this.#before].reverse().map(([name, before]) => {
      const value = before === null ? 'NULL' : escaped(String(before))
      return `SELECT set_config(${escaped(name)}, ${value}, true) WHERE ${current(name)} IS DISTINCT FROM ${value}`
    })
    if (statements.length > 0) await this.#run(statements.join('; '))
  }

  async record(names: readonly string[]): Promise<void> {
    const { rows } = await this.#run(`SELECT ${names.map((name, index) => `${current(name)} AS s${index}`).join(', ')}`)
    for (const [index, name] of names.entries()) this.#before.set(name, rows[0]?.[`s${index}`] ?? null)
  }
}

/** A statement's value as SQL, as far as it may name a setting, say whether that is local, or differ from another value. */
export function inlined(value: unknown): string {
  if (typeof value === 'boolean' || typeof value === 'number' || typeof value === 'bigint') return String(value)
  if (typeof value === 'string' && /^[\w$.]+$/.test(value)) return `'${value}'`
  const whole = inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null })
  return `'%${createHash('sha1').update(whole).digest('hex')}'`
}

/** The text with its parameters `$1`, `$2` … inlined. */
export function withParameters(text: string, values: unknown): string {
  return Array.isArray(values) ? text.replace(/\$(\d+)/g, (_, number) => inlined(values[number - 1])) : text
}

function textOf(call: Pick<Call<never>, 'text' | 'withValues'>): string {
  return call.withValues?.() ?? call.text ?? ''
}

function changesIn(call: Pick<Call<never>, 'text' | 'withValues'>): readonly Change[] {
  if (call.text === undefined || !MAY_SET.test(call.text)) return []
  const text = markStarts(textOf(call))
  return [...text.matchAll(CHANGE)].map(({ 0: match, 1: local, 2: session, index }) => {
    if ((local ?? session) !== undefined) return { name: local ?? session, isLocal: local !== undefined }
    const [name = '', , isLocal = ''] = argumentsAt(text, index + match.length)
    return { name: LITERAL.exec(name)?.[1], isLocal: !FALSE.test(isLocal) }
  })
}

/** The arguments of a function, from the position after its opening parenthesis. */
function argumentsAt(text: string, start: number): readonly string[] {
  const found: string[] = []
  let [depth, from] = [0, start]
  for (const { 0: token, index } of text.slice(start).matchAll(/'[^']*'|[(),[\]]/g)) {
    if (token === '(' || token === '[') depth += 1
    else if (depth > 0) depth -= token === ')' || token === ']' ? 1 : 0
    else if (token === ',' || token === ')') {
      found.push(text.slice(from, start + index))
      from = start + index + 1
      if (token === ')') break
    }
  }
  return found
}

function settingsNamed(written: string | undefined): readonly string[] {
  if (written === undefined) return []
  const name = written.replaceAll('"', '').replace(/\s+/g, ' ').toLowerCase()
  return Object.hasOwn(SPECIAL, name) ? SPECIAL[name]! : [name]
}

function current(name: string): string {
  return `current_setting(${escaped(name)}, true)`
}

/** A string literal that is valid regardless of `standard_conforming_strings`. */
function escaped(text: string): string {
  return `E'${text.replace(/['\\]/g, '$&$&')}'`
}

function warnOfComputedName(): void {
  warnOnce(
    'A nested transaction calls set_config() with a computed name. That setting stays in effect after its COMMIT, until the end of ' +
      'the surrounding transaction(). Pass the name as a string or a parameter.',
  )
}
