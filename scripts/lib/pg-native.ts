// pg-native, which must be compiled against libpq and the running Node.js.
import { spawnSync } from 'node:child_process'
import { existsSync, realpathSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { hasProgram, installPackages } from './debian.ts'
import { hasPackages, installedPackages, packagesFolder } from './packages.ts'

const NAME = `pg-native-${process.versions.modules}`
const PACKAGES = { pg: '8.23.1', 'pg-native': '3.9.1' }

/** The folder from which `require('pg').native` works, once it is built. */
export function builtPgNative(): string | undefined {
  const folder = packagesFolder(NAME)
  const isBuilt = hasPackages(NAME, PACKAGES) && existsSync(join(folder, 'node_modules/libpq/build/Release/addon.node'))
  return isBuilt ? folder : undefined
}

export function buildPgNative(): void {
  if (!['g++', 'make', 'python3', 'pg_config'].every(hasProgram) || !existsSync('/usr/include/postgresql/libpq-fe.h'))
    installPackages(['g++', 'make', 'python3', 'libpq-dev'])
  const cwd = installedPackages(NAME, PACKAGES)
  // Otherwise node-gyp would download the headers.
  const prefix = dirname(dirname(realpathSync(process.execPath)))
  const headers = existsSync(join(prefix, 'include/node/node.h')) ? [`--nodedir=${prefix}`] : []
  const { status, stderr } = spawnSync('npm', ['rebuild', 'libpq', '--prefix', cwd, ...headers], { cwd })
  if (status !== 0) throw new Error(`libpq could not be compiled: ${stderr}`)
}
