// `npm run crash-points` kills simulated processes, or real ones with `--processes`.
import { handOver } from './lib/hand-over.ts'
import { ensureBuilt, ensureInstalled, root } from './lib/prepare.ts'

const isReal = process.argv.includes('--processes')

ensureInstalled()
if (isReal) ensureBuilt()
handOver([isReal ? 'test/crash-points/main.ts' : 'lab/sim/crash-points/main.ts', ...process.argv.slice(2)], root)
