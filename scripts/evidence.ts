import { handOver } from './lib/hand-over.ts'
import { ensureMariadb } from './lib/mariadb.ts'
import { ensureBuilt, ensureInstalled, root } from './lib/prepare.ts'

ensureInstalled()
ensureBuilt()
if (!process.argv.includes('--help')) ensureMariadb()

handOver(['lab/evidence/main.ts', ...process.argv.slice(2)], root)
