// What `npm start` and `npm test` need before anything else runs: dependencies and a fresh build.
// Only Node's own modules may be used here: on a fresh clone nothing else exists yet.
import { type SpawnSyncOptions, spawnSync } from 'node:child_process'
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'

export const root = resolve(import.meta.dirname, '../..')
/** Where Node.js keeps the stripped and compiled code of the repository's programs. */
export const COMPILE_CACHE = join(root, '.tmp/compile-cache')
/** Where each part of the tests leaves its results for `npm run verdict`. */
export const RESULTS_FOLDER = join(root, '.tmp/results')
const npm = process.platform === 'win32' ? 'npm.cmd' : 'npm'

/** Runs a command in the repository; its output goes to stderr so that a machine-readable stdout stays clean. */
export function run(command: string, args: readonly string[], options: SpawnSyncOptions = {}): number {
  const result = spawnSync(command, args, { cwd: root, stdio: ['ignore', 2, 2], ...options })
  if (result.error) throw result.error
  return result.status ?? 1
}

function fail(what: string, status: number): never {
  console.error(`\nconcordat: ${what} failed (exit code ${status}). The lines above say why.`)
  process.exit(status || 1)
}

/** Installs the locked dependencies unless this exact lock file was installed before. */
export function ensureInstalled(): void {
  // A plain `npm install` brings only the build tools: vitest is among the rest.
  const isWhole = existsSync(join(root, 'node_modules', 'vitest'))
  if (isWhole && isInstalled(root)) return
  console.error('concordat: installing dependencies (npm ci) …')
  install(root, ['--workspaces', '--include-workspace-root'])
}

/** The same for a folder of tools that has its own lock file. */
export function ensureToolsInstalled(folder: string): void {
  if (isInstalled(join(root, folder))) return
  console.error(`concordat: installing ${folder} (npm ci) …`)
  install(join(root, folder), ['--prefix', join(root, folder), '--ignore-scripts'])
}

function isInstalled(folder: string): boolean {
  const installed = join(folder, 'node_modules', '.package-lock.json')
  return existsSync(installed) && statSync(installed).mtimeMs >= statSync(join(folder, 'package-lock.json')).mtimeMs
}

function install(cwd: string, flags: readonly string[]): void {
  // A warm cache saves half of the time; npm still asks for what it lacks.
  const status = run(npm, ['ci', ...flags, '--prefer-offline', '--no-audit', '--no-fund', '--loglevel=error'], { cwd })
  if (status !== 0) fail('npm ci', status)
}

function newest(folder: string): number {
  let latest = 0
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) latest = Math.max(latest, newest(path))
    else if (!path.endsWith('.test.ts')) latest = Math.max(latest, statSync(path).mtimeMs)
  }
  return latest
}

/** Builds `dist` and `bin` unless nothing changed since the last build. */
export function ensureBuilt(): void {
  const stamp = join(root, 'bin', '.built')
  const sources = Math.max(newest(join(root, 'src')), newest(join(root, 'scripts')))
  if (existsSync(stamp) && statSync(stamp).mtimeMs > sources) return
  console.error('concordat: building …')
  const status = run(process.execPath, [join(root, 'scripts/build.ts')])
  if (status !== 0) fail('the build', status)
}
