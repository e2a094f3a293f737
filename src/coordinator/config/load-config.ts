import { closeSync, openSync, readSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type * as z from 'zod'
import { ConfigError, decodeText, resolveUserPath, toError } from '../../base/index.ts'
import { configSchema, type ServerConfig } from './config.ts'
import { type ConfigIssue, ConfigSource, type FlagOverride } from './config-source.ts'
import { convertTypes, explainNumber, interpolate, mapStrings } from './config-values.ts'
import { NO_DATA } from './log-config.ts'

const FILE_BYTES_MAX = 4 * 1024 * 1024

/**
 * Reads and checks a YAML configuration. Replaces `${NAME}` and `${NAME:-default}` in strings from the environment, and
 * resolves relative paths from the file's directory.
 *
 * @param file undefined if flags set every key
 * @throws ConfigError that lists every problem, not only the first
 * @example
 * import { loadConfig } from 'concordat/server'
 *
 * const config = loadConfig('concordat.yaml')
 */
export function loadConfig(
  file: string | undefined,
  overrides: readonly FlagOverride[] = [],
  environment: Readonly<Record<string, string | undefined>> = process.env,
): ServerConfig {
  return loadConfigAs(configSchema, file, overrides, environment)
}

/** Like loadConfig(), with another schema. @throws ConfigError */
export function loadConfigAs<Config>(
  schema: z.ZodType<Config>,
  file: string | undefined,
  overrides: readonly FlagOverride[] = [],
  environment: Readonly<Record<string, string | undefined>> = process.env,
): Config {
  const source = file === undefined ? new ConfigSource('flags', '') : new ConfigSource(file, readText(file))
  for (const override of overrides) source.override(override)
  const input = interpolate(source.value(), environment, source)
  let result = schema.safeParse(input)
  while (!result.success && convertTypes(input, result.error.issues, source)) result = schema.safeParse(input)
  if (!result.success) throw source.error(result.error.issues.map((issue) => explainNumber(input, issue)))
  return withAbsolutePaths(result.data, file === undefined ? process.cwd() : dirname(resolve(file)), source)
}

/** The top-level keys, which show what kind of process the file is for. @throws ConfigError if it can't be read */
export function configKeys(file: string): readonly string[] {
  return Object.keys(new ConfigSource(file, readText(file)).value() as object)
}

function readText(file: string): string {
  const bytes = readStart(file, FILE_BYTES_MAX + 1)
  // A carriage return alone ends a line in YAML, but not for the library.
  if (bytes.length <= FILE_BYTES_MAX) return decodeText(bytes).replace(/\r(?!\n)/g, '\n')
  throw new ConfigError(`${file} is larger than 4 MiB, the limit of a configuration file; check the path`)
}

/** Reads at most `bytesMax` bytes. Works for pipes and devices, which have no size. @throws ConfigError */
function readStart(file: string, bytesMax: number): Buffer {
  let descriptor: number | undefined
  try {
    descriptor = openSync(file, 'r')
    const bytes = Buffer.allocUnsafe(bytesMax)
    let length = 0
    for (let read = 1; read > 0 && length < bytesMax; length += read)
      read = readSync(descriptor, bytes, length, bytesMax - length, null)
    return bytes.subarray(0, length)
  } catch (cause) {
    throw new ConfigError(`${file} can't be read (${toError(cause).message}); check the path and its permissions`, {
      cause,
    })
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}

/** The keys that are paths. */
const PATH_KEY = /^(data|(log\.)?tls\.\w+|participants\.\d+\.ca)$/

/**
 * Resolves the paths in a configuration. Rejects `$HOME/…`, which only a shell expands: here it would name a directory
 * `$HOME`.
 *
 * @throws ConfigError
 */
function withAbsolutePaths<Config>(config: Config, base: string, source: ConfigSource): Config {
  const issues: ConfigIssue[] = []
  const absolute = mapStrings(config, (text, path) => {
    const key = path.join('.')
    if (!PATH_KEY.test(key) || (key === 'data' && text === NO_DATA)) return text
    const name = /^\$(\w+)/.exec(text)?.[1]
    if (name !== undefined)
      issues.push({ path, message: `$${name} is not replaced; to use the environment variable, write \${${name}}` })
    return resolveUserPath(text, base)
  })
  if (issues.length > 0) throw source.error(issues)
  return absolute
}
