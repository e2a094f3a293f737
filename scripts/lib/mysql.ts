// MySQL for the test suites, without installing it: Debian's stable releases have MariaDB only, but its unstable one has MySQL.
// Its packages are unpacked into a folder beside the system, with the libraries that they need.
import { chmodSync, existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { CACHE } from './cache.ts'
import { run, unstableApt } from './unstable.ts'

/** A newer major version may have other messages, so it is added here once the suites pass with it. */
const MAJORS = /^(8|9)\./
/** Wanted by scripts that do not run here. */
const LEFT_OUT = /^(perl|libperl|libgdbm|mysql-client)/

const folder = join(CACHE, 'mysql')
const program = join(folder, 'mysqld')

/** MySQL's server program if it was fetched before. */
export function fetchedMysql(): string | undefined {
  return existsSync(program) ? program : undefined
}

/** Fetches MySQL unless it is there. Returns its server program; throws an error that says why it can't be had. */
export function fetchMysql(): string {
  if (existsSync(program)) return program
  const draft = `${folder}.${process.pid}`
  try {
    const archives = join(draft, 'archives')
    mkdirSync(join(archives, 'partial'), { recursive: true, mode: 0o755 })
    const version = /Candidate: (\S+)/.exec(unstableApt('apt-cache', ['policy', 'mysql-server-core']))?.[1] ?? '(none)'
    if (!MAJORS.test(version)) throw new Error(`Debian has MySQL ${version}, which the suites do not know yet`)
    unstableApt('apt-get', [
      'install',
      '--download-only',
      '--yes',
      '-o',
      `Dir::Cache::archives=${archives}`,
      'mysql-server-core',
    ])
    unpack(archives, draft)
    rmSync(folder, { recursive: true, force: true })
    renameSync(draft, folder)
    return program
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}

function unpack(archives: string, draft: string): void {
  const root = join(draft, 'root')
  for (const name of readdirSync(archives)) {
    if (name.endsWith('.deb') && !LEFT_OUT.test(name)) run('dpkg-deb', ['-x', join(archives, name), root])
  }
  rmSync(archives, { recursive: true })
  for (const name of ['usr/share/doc', 'usr/share/man', 'usr/share/locale'])
    rmSync(join(root, name), { recursive: true, force: true })
  writeFileSync(join(draft, 'mysqld'), STARTER)
  chmodSync(join(draft, 'mysqld'), 0o755)
}

/** With the loader and the libraries that it was built for: those of the system may be older. */
const STARTER = `#!/bin/sh
root=$(dirname "$(readlink -f "$0")")/root/usr
libraries=$(echo "$root"/lib/*-linux-gnu)
exec "$libraries"/ld-linux-*.so.* --library-path "$libraries" "$root/sbin/mysqld" "$@"
`
