// Fetches the servers that `npm test` takes from Debian unstable, unless they are there. One process fetches both, so
// that they share the package list. The long run also takes MongoDB and other versions of Node.js from conda-forge.
import { existsSync } from 'node:fs'
import { ensureEtcd } from './lib/etcd.mjs'
import { ensureMongodb } from './lib/mongodb.mjs'
import { fetchedMysql } from './lib/mysql.mjs'
import { ensureNodeVersions } from './lib/node-versions.mjs'

if (!process.env.CONCORDAT_MYSQLD && !fetchedMysql()) {
  if (process.getuid?.() === 0 && existsSync('/usr/bin/apt-get')) await import('./mysql.mjs')
  else
    console.error(
      'concordat: MySQL is not on this machine, so its suites are skipped. On Debian: node scripts/mysql.mjs',
    )
}
ensureEtcd()
if (process.env.CONCORDAT_TESTS === 'long') {
  ensureMongodb()
  ensureNodeVersions()
}
