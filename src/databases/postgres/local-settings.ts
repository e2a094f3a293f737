import { createHash } from 'node:crypto'
import { inspect } from 'node:util'
import type { Call, LocalSettings } from '../sql/index.ts'
import { classify, POSTGRES_SYNTAX, refuse } from '../sql/index.ts'
import type { Run } from './driver.ts'

const COMPUTED_NAME =
  'a nested transaction calls set_config() with a computed name, so that setting would outlive its COMMIT. ' +
  'Pass the name as a string or a parameter, or make the setting outside of the nested transaction.'

/**
 * What `SET LOCAL` and `set_config(…, true)` change in a nested transaction. On a connection of its own these settings
 * would end with its COMMIT, but they outlive the release of a savepoint. PostgreSQL lists neither custom settings nor
 * the role, so the names come from the statements.
 */
export class NestedSettings implements LocalSettings {
  readonly #run: Run
  /** The earlier values, in the order of the first changes. */
  readonly #before = new Map<string, unknown>()

  constructor(run: Run) {
    this.#run = run
  }

  before(call: Pick<Call<never>, 'text' | 'withValues'>): Promise<void> | undefined {
    const names = new Set<string>()
    for (const { name, scope } of settingsOf(call)) {
      if (name === undefined && scope !== 'session') throw refuse(COMPUTED_NAME)
      if (name === undefined) continue
      if (scope !== 'session' && !this.#before.has(name)) names.add(name)
      else if (scope === 'session' && !names.delete(name)) this.#before.delete(name)
    }
    return names.size === 0 ? undefined : this.#record([...names])
  }

  /** In reverse order, so that each setting is restored by the role that changed it. */
  async restore(): Promise<void> {
    const statements = [...this.#before].reverse().map(([name, before]) => {
      const value = before === null ? 'NULL' : escaped(String(before))
      return `SELECT set_config(${escaped(name)}, ${value}, true) WHERE ${current(name)} IS DISTINCT FROM ${value}`
    })
    if (statements.length > 0) await this.#run(statements.join('; '))
  }

  async #record(names: readonly string[]): Promise<void> {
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

function settingsOf({ text = '', withValues }: Pick<Call<never>, 'text' | 'withValues'>) {
  const settingsIn = (sql: string) => classify(sql, POSTGRES_SYNTAX).sessionUses.flatMap(({ settings }) => settings)
  return settingsIn(text).length === 0 ? [] : settingsIn(withValues?.() ?? text)
}

function current(name: string): string {
  return `current_setting(${escaped(name)}, true)`
}

/** A string literal that is valid regardless of `standard_conforming_strings`. */
function escaped(text: string): string {
  return `E'${text.replace(/['\\]/g, '$&$&')}'`
}
