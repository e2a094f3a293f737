import { handOverTo } from './lib/hand-over.mjs'
import { ensureInstalled, requireNode } from './lib/prepare.mjs'

requireNode()
ensureInstalled()

handOverTo('lab/results/main.ts')
