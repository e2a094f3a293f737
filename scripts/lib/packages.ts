// Packages that only some commands need, such as the clients of message brokers: they are installed when such a command runs, beside
// the project's own ones.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { root } from './prepare.ts'

/** Exact versions, by package. */
export type Versions = Readonly<Record<string, string>>

const STAMP = 'installed'

export function packagesFolder(name: string): string {
  return join(root, 'node_modules/.cache/concordat', name)
}

/** Whether `installedPackages` has installed these versions. */
export function hasPackages(name: string, versions: Versions): boolean {
  const stamp = join(packagesFolder(name), STAMP)
  return existsSync(stamp) && readFileSync(stamp, 'utf8') === manifestOf(versions)
}

function manifestOf(versions: Versions): string {
  return `${JSON.stringify({ private: true, dependencies: versions }, null, 2)}\n`
}

/**
 * Installs packages of these versions, unless it was done before.
 *
 * @param name of their folder
 * @param env npm's environment
 * @returns their folder: `createRequire(join(folder, 'package.json'))` finds them
 * @throws when npm fails
 */
export function installedPackages(name: string, versions: Versions, env = process.env): string {
  const folder = packagesFolder(name)
  if (hasPackages(name, versions)) return folder
  console.error(`concordat: installing ${Object.keys(versions).join(', ')} …`)
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'package.json'), manifestOf(versions))
  const args = ['install', '--prefix', folder, '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error']
  const { status } = spawnSync('npm', args, { cwd: folder, env, stdio: ['ignore', 2, 2] })
  if (status !== 0) throw new Error(`npm install failed in ${folder}`)
  writeFileSync(join(folder, STAMP), manifestOf(versions))
  return folder
}

/** Compiles the native part of a package in a folder of `installedPackages`. @throws when that fails */
export function compilePackage(cwd: string, name: string, variables: NodeJS.ProcessEnv = {}): void {
  // Otherwise node-gyp would download the headers.
  const prefix = dirname(dirname(realpathSync(process.execPath)))
  const headers = existsSync(join(prefix, 'include/node/node.h')) ? [`--nodedir=${prefix}`] : []
  const env = { ...process.env, JOBS: 'max', npm_config_build_from_source: 'true', ...variables }
  const { status, stderr } = spawnSync('npm', ['rebuild', name, '--prefix', cwd, ...headers], { cwd, env })
  if (status !== 0) throw new Error(`${name} could not be compiled: ${stderr}`)
}
