// etcd's server for the test suites, beside the system: Debian's package would also start a service.
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { run, unstableApt } from './unstable.mjs'

/** Servers of root run as the user `nobody`, which must be able to read it. */
const folder =
  process.getuid?.() === 0
    ? '/var/cache/concordat/etcd'
    : join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'concordat/etcd')
const program = join(folder, 'usr/bin/etcd')

/** etcd's server program if it was fetched before. */
export function fetchedEtcd() {
  return existsSync(program) ? program : undefined
}

/** Makes sure that the suites find an etcd. Says how to get one where that fails; then they are skipped. */
export function ensureEtcd() {
  const places = (process.env.PATH ?? '').split(':')
  if (process.env.CONCORDAT_ETCD || fetchedEtcd() || places.some((place) => existsSync(join(place, 'etcd')))) return
  const hint = 'On Debian: apt-get install etcd-server. Or name an etcd in CONCORDAT_ETCD'
  if (!existsSync('/usr/bin/apt-get')) {
    console.error(`concordat: etcd is not on this machine, so its suites are skipped. ${hint}`)
    return
  }
  for (const [source, apt] of Object.entries(SOURCES)) {
    console.error(`concordat: fetching etcd for its suites from ${source} …`)
    try {
      return fetch(apt)
    } catch (error) {
      console.error(`concordat: that failed: ${error.message}`)
    }
  }
  console.error(`concordat: the etcd suites are skipped. ${hint}`)
}

/** The newest etcd first, because stable releases lag by years. Each runs apt-get in a folder. */
const SOURCES = {
  'Debian unstable': (args, cwd) => unstableApt('apt-get', args, cwd),
  'this machine’s release': (args, cwd) => {
    if (process.getuid?.() === 0) run('apt-get', ['update'])
    run('apt-get', args, cwd)
  },
}

function fetch(apt) {
  const draft = `${folder}.${process.pid}`
  try {
    mkdirSync(draft, { recursive: true, mode: 0o755 })
    apt(['download', 'etcd-server'], draft)
    const archive = readdirSync(draft).find((name) => name.endsWith('.deb'))
    run('dpkg-deb', ['-x', archive, '.'], draft)
    rmSync(join(draft, archive))
    // It may need a newer C library than this machine has.
    run(join(draft, 'usr/bin/etcd'), ['--version'])
    rmSync(folder, { recursive: true, force: true })
    renameSync(draft, folder)
  } finally {
    rmSync(draft, { recursive: true, force: true })
  }
}
