// Debian packages that tests need.
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { CACHE } from './cache.ts'
import { run } from './unstable.ts'

const isRoot = process.getuid?.() === 0

/** The path of a program: on PATH, or where Debian puts servers. */
export function findProgram(name: string): string | undefined {
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/usr/local/sbin']
  return folders.map((folder) => join(folder, name)).find(existsSync)
}

export function hasProgram(name: string): boolean {
  return findProgram(name) !== undefined
}

/** Installs packages that start no service. @throws an error that says why that failed */
export function installPackages(packages: readonly string[]): void {
  if (!isRoot) throw new Error('only root may install packages')
  apt(['install', '--yes', '--no-install-recommends', ...packages])
}

/** The path of `program` in the package that was unpacked as `name`, if that was done before. */
export function unpackedProgram(name: string, program: string): string | undefined {
  const path = join(CACHE, name, program)
  return existsSync(path) ? path : undefined
}

/**
 * Unpacks a package into the cache, because installing it would start a service. Checks that its `program` runs.
 *
 * @param download runs apt-get in a folder
 */
export function unpackPackage(name: string, debianName: string, program: string, download = apt): void {
  const [folder, draft] = [join(CACHE, name), join(CACHE, `${name}.${process.pid}`)]
  try {
    mkdirSync(draft, { recursive: true, mode: 0o755 })
    download(['download', debianName], draft)
    const archive = readdirSync(draft).find((file) => file.endsWith('.deb'))!
    run('dpkg-deb', ['-x', archive, '.'], draft)
    rmSync(join(draft, archive))
    run(join(draft, program), ['--version'])
    rmSync(folder, { recursive: true, force: true })
    renameSync(draft, folder)
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}

function apt(args: readonly string[], cwd?: string): void {
  if (!existsSync('/usr/bin/apt-get')) throw new Error('this is not a Debian system')
  const aptGet = (...given: string[]): string => run('apt-get', ['-o', 'DPkg::Lock::Timeout=300', ...given], cwd)
  try {
    aptGet(...args)
  } catch (error) {
    if (!isRoot) throw error
    // An old package list names versions that are gone.
    aptGet('update')
    aptGet(...args)
  }
}
