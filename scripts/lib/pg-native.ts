// pg-native, which must be compiled against libpq and the running Node.js.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { hasProgram, installPackages } from './debian.ts'
import { compilePackage, hasPackages, installedPackages, packagesFolder } from './packages.ts'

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
  compilePackage(installedPackages(NAME, PACKAGES), 'libpq')
}
