// The main job: `npm start` installs and builds what is missing, then runs `concordat demo` with the given arguments.
import { join } from 'node:path'
import { handOver } from './lib/hand-over.ts'
import { ensureBuilt, ensureInstalled, root } from './lib/prepare.ts'

ensureInstalled()
ensureBuilt()

// `npm start -- --log etcd -- --once` passes on the second `--` too.
const options = process.argv.slice(2).filter((argument) => argument !== '--')
handOver([join(root, 'bin/cli/main.js'), 'demo', ...options])
