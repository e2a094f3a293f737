// MariaDB for a command that any user may run. Root installs it. For others, the system's packages are unpacked into their cache.
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { CACHE } from './cache.ts'
import { meetNeeds, NEEDS } from './needs.ts'
import { run } from './unstable.ts'

const PACKAGES = ['mariadb-server-core', 'mariadb-client-core']
const folder = join(CACHE, 'mariadb')

/** Puts MariaDB's programs where this process and its children find them, or exits with code 2. */
export function ensureMariadb(): void {
  if (NEEDS.mariadb!.isMet()) return
  if (process.getuid?.() === 0) {
    if (meetNeeds(['mariadb']).length > 0) process.exit(2)
    return
  }
  try {
    if (!existsSync(folder)) unpackMariadb()
    process.env.PATH = [join(folder, 'usr/sbin'), join(folder, 'usr/bin'), process.env.PATH].join(delimiter)
  } catch (error) {
    console.error(
      `concordat: MariaDB could not be set up: ${(error as Error).message}. Install it, so that mariadbd is on PATH.`,
    )
    process.exit(2)
  }
}

/** apt checks the signatures. It keeps its lists in the draft, so it needs no privileges. */
function unpackMariadb(): void {
  if (!existsSync('/usr/bin/apt-get')) throw new Error('this system has no apt-get')
  console.error(`concordat: unpacking MariaDB into ${folder} …`)
  const draft = `${folder}.${process.pid}`
  const [archives, root] = [join(draft, 'archives'), join(draft, 'root')]
  const options = [`Dir::State::lists=${draft}/lists`, `Dir::Cache=${draft}`, 'Debug::NoLocking=1']
  const apt = (...args: string[]): string => run('apt-get', [...options.flatMap((option) => ['-o', option]), ...args])
  try {
    for (const name of ['lists', 'archives']) mkdirSync(join(draft, name, 'partial'), { recursive: true })
    apt('update')
    apt('install', '--download-only', '--reinstall', '--yes', '--no-install-recommends', ...PACKAGES)
    for (const name of readdirSync(archives).filter((each) => each.endsWith('.deb')))
      run('dpkg-deb', ['-x', join(archives, name), root])
    const server = join(root, 'usr/sbin/mariadbd')
    renameSync(server, `${server}.real`)
    writeFileSync(server, STARTER, { mode: 0o755 })
    run(server, ['--version'])
    renameSync(root, folder)
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}

/** The libraries that the system lacks were unpacked beside the server. */
const STARTER = `#!/bin/sh
root=$(dirname "$(readlink -f "$0")")/../..
for each in "$root"/usr/lib/*-linux-gnu "$root"/lib/*-linux-gnu; do libraries="$each\${libraries:+:$libraries}"; done
LD_LIBRARY_PATH=$libraries exec "$root/usr/sbin/mariadbd.real" "$@"
`
