// The oldest supported versions, for `npm run test:oldest`, and the contract suites that it shares with `npm run test:fallback`.
import { cpSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { condaProgram, installFromConda } from './conda.ts'
import { installedPackages, type Versions } from './packages.ts'
import { root } from './prepare.ts'

export const CONTRACT_NEEDS = ['mysql', 'mongodb']
export const FALLBACK_SUITES = ['test/drivers/']
export const OLDEST_SUITES = [...FALLBACK_SUITES, 'test/versions/versions.test.ts']

/** From npm. All other packages are the same as in the other tests. */
export const OLDEST_PACKAGES: Versions = {
  pg: '8.11.0',
  // `pg` accepts newer versions of its pool, but a lock file from its time has this one.
  'pg-pool': '3.6.0',
  postgres: '4.0.0',
  mysql2: '3.11.0',
  mongodb: '6.19.0',
  mongoose: '8.19.0',
}

interface OldProgram {
  readonly version: string
  readonly command: string
  /** The variables that make the tests use the program at this path. */
  env(path: string): NodeJS.ProcessEnv
}

/** By the name of the package in conda-forge. */
export const OLDEST_PROGRAMS: Readonly<Record<string, OldProgram>> = {
  postgresql: { version: '13', command: 'postgres', env: (path) => ({ CONCORDAT_POSTGRES: dirname(path) }) },
  'mysql-server': {
    version: '8.0.29',
    command: 'mysqld',
    env: (path) => ({ CONCORDAT_MYSQLD: withoutBinaryLog(path) }),
  },
  mongodb: { version: '5.0', command: 'mongod', env: (path) => ({ CONCORDAT_MONGOD: path }) },
}

/** MySQL 8.0.29 can prepare branches only without a binary log. @returns a script that starts it so by default */
function withoutBinaryLog(mysqld: string): string {
  const path = `${mysqld}-without-binary-log`
  // The first argument is --no-defaults, which must stay first.
  writeFileSync(path, `#!/bin/sh\nshift\nexec '${mysqld}' --no-defaults --skip-log-bin "$@"\n`, { mode: 0o755 })
  return path
}

/** @returns the environment variables that select the programs */
export function installOldestPrograms(): NodeJS.ProcessEnv {
  const variables = Object.entries(OLDEST_PROGRAMS).map(([name, { version, command, env }]) => {
    const folder = `${name}-${version}`
    if (condaProgram(folder, command) === undefined) {
      console.error(`concordat: setting up ${name} ${version} for the tests …`)
      installFromConda(folder, `${name}=${version}`, command)
    }
    return env(condaProgram(folder, command)!)
  })
  return Object.assign({}, ...variables)
}

/**
 * Copies the built repository, and gives the copy the oldest packages. Unlike an alias in Vitest, this also reaches
 * the processes that tests start.
 *
 * @returns the folder of the copy
 */
export function copyWithOldestPackages(): string {
  // Some peers are not among these packages, and come from the repository.
  const env = { ...process.env, npm_config_legacy_peer_deps: 'true' }
  const replacements = installedPackages('oldest-drivers', OLDEST_PACKAGES, env)
  const copy = join(root, '.tmp/oldest')
  rmSync(copy, { recursive: true, force: true })
  mkdirSync(join(copy, 'node_modules'), { recursive: true })
  for (const name of readdirSync(root).filter((each) => !['.git', '.tmp', 'node_modules'].includes(each))) {
    cpSync(join(root, name), join(copy, name), { recursive: true, preserveTimestamps: true, verbatimSymlinks: true })
  }
  // The bundle in this folder contains the drivers.
  rmSync(join(copy, 'dist/tests'), { recursive: true, force: true })
  for (const name of readdirSync(join(root, 'node_modules'))) {
    const source = Object.hasOwn(OLDEST_PACKAGES, name) ? replacements : root
    symlinkSync(join(source, 'node_modules', name), join(copy, 'node_modules', name), 'junction')
  }
  return copy
}
