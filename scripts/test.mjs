// The tests: `npm test` installs and builds what is missing, then runs verify and every suite.
// Arguments go to vitest: `npm test -- src/raft` runs one folder (without verify). `npm run test:long` repeats more.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { ensureEtcd } from './lib/etcd.mjs'
import { fetchedMysql } from './lib/mysql.mjs'
import { ensureBuilt, ensureInstalled, requireNode, root, run } from './lib/prepare.mjs'
import { stripAll } from './lib/strip-types.mjs'

requireNode()
ensureInstalled()
ensureBuilt()
ensureMariadb()
ensureEtcd()
const mysql = startMysqlFetch()

const filters = process.argv.slice(2).filter((argument) => argument !== '--long')
if (filters.length < process.argv.length - 2) process.env.CONCORDAT_TESTS = 'long'
if (filters.length === 0) {
  // The suite has the house rules.
  const verify = spawn(process.execPath, [join(root, 'scripts/verify.mjs'), '--no-house-rules'], { stdio: 'inherit' })
  const [[status]] = await Promise.all([once(verify, 'exit'), stripAll(join(root, 'src'))])
  if (status !== 0) process.exit(status ?? 1)
}
await mysql
process.exit(
  run(process.execPath, [join(root, 'node_modules/vitest/vitest.mjs'), 'run', ...filters], { stdio: 'inherit' }),
)

/** MariaDB's server is a Debian package: root may install it; other users are told how, and its suites are skipped. */
function ensureMariadb() {
  const places = [...(process.env.PATH ?? '').split(':'), '/usr/sbin', '/usr/local/sbin']
  if (places.some((place) => existsSync(join(place, 'mariadbd')))) return
  const packages = ['mariadb-server-core', 'mariadb-client-core']
  const command = `apt-get install -y --no-install-recommends ${packages.join(' ')}`
  const canInstall = process.getuid?.() === 0 && existsSync('/usr/bin/apt-get')
  if (!canInstall) {
    console.error(
      `concordat: mariadbd is not on this machine, so the MariaDB suites are skipped. To run them: sudo ${command}`,
    )
    return
  }
  console.error(`concordat: installing MariaDB's server for its suites (${command}) …`)
  const env = { ...process.env, DEBIAN_FRONTEND: 'noninteractive' }
  const quiet = { stdio: ['ignore', 'ignore', 2], env }
  // An old package list names versions that are gone: refresh it only when the first try fails.
  const install = () => spawnSync('apt-get', ['install', '-y', '--no-install-recommends', ...packages], quiet).status
  if (install() === 0) return
  spawnSync('apt-get', ['update'], quiet)
  if (install() !== 0) console.error(`concordat: that failed; the MariaDB suites are skipped. By hand: ${command}`)
}

/**
 * MySQL is in no stable Debian: root's tests fetch it beside the system, meanwhile others begin; other users are told
 * how.
 */
async function startMysqlFetch() {
  if (process.env.CONCORDAT_MYSQLD || fetchedMysql()) return
  const script = join(root, 'scripts/mysql.mjs')
  if (process.getuid?.() !== 0 || !existsSync('/usr/bin/apt-get')) {
    console.error(
      'concordat: MySQL is not on this machine, so its suites are skipped. On Debian: node scripts/mysql.mjs',
    )
    return
  }
  await once(spawn(process.execPath, [script], { stdio: ['ignore', 'ignore', 'inherit'] }), 'exit')
}
