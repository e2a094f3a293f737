import { parseNumber, truncate } from '../../base/index.ts'
import { type ConfigIssue, type ConfigSource, DIGITS_ONLY, type Path } from './config-source.ts'

type Environment = Readonly<Record<string, string | undefined>>

/** Matches `${NAME}`, `${NAME:-default}` and malformed variants. */
const VARIABLE = /\$\{(\w+)(?::-([^}]*))?\}|\$\{[^}]*\}/g

/** Replaces `${NAME}` in every string. @throws ConfigError that lists every string where this fails */
export function interpolate(value: unknown, environment: Environment, source: ConfigSource): unknown {
  const issues: ConfigIssue[] = []
  const filled = mapStrings(value, (text, path) =>
    interpolateString(text, environment, (message) => issues.push({ path, message })),
  )
  if (issues.length > 0) throw source.error(issues)
  return filled
}

/** A copy of `value` in which `change` has replaced every string. */
export function mapStrings<T>(value: T, change: (text: string, path: Path) => string, path: Path = []): T {
  if (typeof value === 'string') return change(value, path) as T
  if (Array.isArray(value)) return value.map((item, index) => mapStrings(item, change, [...path, index])) as T
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, mapStrings(item, change, [...path, key])]),
  ) as T
}

function interpolateString(text: string, environment: Environment, report: (message: string) => void): string {
  if (text.includes('\uFFFD')) report('contains a character that is not UTF-8; save the file as UTF-8')
  return text.replace(VARIABLE, (found, name: string | undefined, fallback: string | undefined) => {
    if (name === undefined) {
      report(`${found} is not a valid variable; write \${NAME} or \${NAME:-default}`)
      return found
    }
    // Mounted secrets and env files often add a line break that is not part of the value.
    const given = environment[name]?.replace(/[\r\n]+$/, '')
    if (fallback !== undefined && (given === undefined || given === '')) return fallback
    if (given === undefined)
      report(`the environment variable ${name} is not set; set it, or write \${${name}:-default}`)
    return given ?? ''
  })
}

/**
 * Converts values to the types that the schema expects: numbers are read as strings, variables and quotes turn booleans
 * into strings, and YAML reads `cluster: true` as a boolean.
 *
 * @returns whether a value changed, so that the schema must check again
 */
export function convertTypes(
  input: unknown,
  issues: readonly { readonly path: readonly PropertyKey[]; readonly code?: string | undefined }[],
  source: ConfigSource,
): boolean {
  let hasChanged = false
  for (const { path, code, ...issue } of issues) {
    const key = path.at(-1)
    const parent = path.slice(0, -1).reduce(childOf, input) as Record<PropertyKey, unknown> | undefined
    if (code !== 'invalid_type' || key === undefined || typeof parent !== 'object' || parent === null) continue
    const value = convert(parent[key], (issue as { readonly expected?: string }).expected, () =>
      source.sourceText(path),
    )
    if (value === undefined) continue
    parent[key] = value
    hasChanged = true
  }
  return hasChanged
}

function childOf(value: unknown, key: PropertyKey): unknown {
  return (value as Record<PropertyKey, unknown> | null | undefined)?.[key]
}

/** Undefined if the value can't be converted or already has the type. */
function convert(value: unknown, expected: string | undefined, sourceText: () => string | undefined): unknown {
  if (expected === 'string') return typeof value === 'boolean' ? sourceText() : undefined
  if (typeof value !== 'string') return undefined
  if (expected === 'boolean') return parseBoolean(value)
  return expected !== 'number' || Number.isNaN(parseNumber(value)) ? undefined : parseNumber(value)
}

/** Adds advice to an issue that a number with separators or a unit has caused. */
export function explainNumber(input: unknown, issue: ConfigIssue & { readonly expected?: unknown }): ConfigIssue {
  const value = issue.path.reduce(childOf, input)
  if (issue.expected !== 'number' || typeof value !== 'string' || !/^\d/.test(value)) return issue
  return { ...issue, message: `${issue.message}, but it is ${JSON.stringify(truncate(value, 30))}; ${DIGITS_ONLY}` }
}

/** Parses `yes`, `off` and the like; undefined for other strings. */
export function parseBoolean(text: string): boolean | undefined {
  const word = text.trim().toLowerCase()
  if (['true', 'yes', 'on'].includes(word)) return true
  return ['false', 'no', 'off'].includes(word) ? false : undefined
}
