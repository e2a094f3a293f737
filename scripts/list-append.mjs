import { handOverTo } from './lib/hand-over.mjs'
import { ensureBuilt, ensureInstalled, requireNode } from './lib/prepare.mjs'

requireNode()
ensureInstalled()
ensureBuilt()

handOverTo('test/list-append/main.ts')
