import { handOver } from './lib/hand-over.ts'
import { ensureMariadb } from './lib/mariadb.ts'
import { NEEDS } from './lib/needs.ts'
import { ensureBuilt, ensureInstalled, root } from './lib/prepare.ts'

ensureInstalled()
ensureBuilt()
if (!process.argv.includes('--help')) ensureMariadb()
// One service uses MySQL if it is installed.
process.env.CONCORDAT_MYSQLD = NEEDS.mysql!.find?.() ?? ''

handOver(['lab/evidence/main.ts', ...process.argv.slice(2)], root)
