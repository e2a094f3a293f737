import { handOverTo } from './lib/hand-over.mjs'
import { ensureBuilt, ensureInstalled, requireNode } from './lib/prepare.mjs'

requireNode()
ensureInstalled()

const isReal = process.argv.includes('--processes')
if (isReal) ensureBuilt()

handOverTo(isReal ? 'test/crash-points/main.ts' : 'lab/sim/crash-points/main.ts')
