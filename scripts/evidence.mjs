import { handOverTo } from './lib/hand-over.mjs'
import { ensureMariadb } from './lib/mariadb.mjs'
import { ensureBuilt, ensureInstalled, requireNode } from './lib/prepare.mjs'

requireNode()
ensureInstalled()
ensureBuilt()
if (!process.argv.includes('--help')) ensureMariadb()

handOverTo('lab/evidence/main.ts')
