// `node scripts/run.ts [--build] FILE [argument ...]` installs what is missing, and runs a program of the repository.
import { join } from 'node:path'
import { handOver } from './lib/hand-over.ts'
import { ensureBuilt, ensureInstalled, root } from './lib/prepare.ts'

const needsBuild = process.argv[2] === '--build'
const [file, ...args] = process.argv.slice(needsBuild ? 3 : 2)

ensureInstalled()
if (needsBuild) ensureBuilt()
handOver([join(root, file!), ...args], root)
