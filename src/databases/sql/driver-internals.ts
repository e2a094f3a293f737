import { readFileSync } from 'node:fs'
// Not `createRequire` by name: the usual banner of an esbuild bundle declares that, too.
import { Module } from 'node:module'
import { InvalidOptionsError } from '../../base/index.ts'

const VARIABLE = 'CONCORDAT_DRIVER_INTERNALS'

/** Minor versions of one major version, both ends included. */
export type TestedVersions = readonly [major: number, minorMin: number, minorMax: number]

/**
 * Whether to use the private members of a driver. Ask once for each pool. The variable `CONCORDAT_DRIVER_INTERNALS` overrides the answer.
 *
 * @param version undefined if it is unknown, as in a bundle
 * @throws InvalidOptionsError
 */
export function mayUseInternals(version: string | undefined, ...tested: readonly TestedVersions[]): boolean {
  const setting = process.env[VARIABLE]?.trim().toLowerCase() || undefined
  if (setting === 'on' || setting === 'off') return setting === 'on'
  if (setting !== undefined) throw new InvalidOptionsError(VARIABLE, '"on", "off" or unset', setting)
  const [, major, minor] = /^(\d+)\.(\d+)\.\d+$/.exec(version ?? '') ?? []
  return tested.some(([known, min, max]) => Number(major) === known && Number(minor) >= min && Number(minor) <= max)
}

const versions = new WeakMap<object, string | undefined>()

/**
 * The version of the CommonJS package that defines the class of `instance`, or a base class. An application may have several copies of a
 * driver, so resolving its name could find another one.
 *
 * @param exported the name of the class, if it is not the only export of its module
 */
export function versionOf(name: string, instance: object, exported?: string): string | undefined {
  const prototype = Object.getPrototypeOf(instance) as object
  return versions.getOrInsertComputed(prototype, () => findVersion(name, instance, exported))
}

function findVersion(name: string, instance: object, exported: string | undefined): string | undefined {
  const inPackage = new RegExp(String.raw`^.*[\\/]node_modules[\\/]${name}[\\/]`)
  try {
    for (const [path, loaded] of Object.entries(Module.createRequire(process.execPath).cache)) {
      const folder = inPackage.exec(path)?.[0]
      if (folder === undefined) continue
      const type: unknown = exported === undefined ? loaded?.exports : loaded?.exports?.[exported]
      if (typeof type === 'function' && type.prototype !== undefined && instance instanceof type)
        return (JSON.parse(readFileSync(`${folder}package.json`, 'utf8')) as { version?: string }).version
    }
  } catch {
    // Test runners and other runtimes have their own loaders, and a deployment may omit the file.
  }
  return undefined
}
