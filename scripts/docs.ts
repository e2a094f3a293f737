// `npm run docs` builds the documentation site into `site`; with `-- --serve` it then serves it. The tools have their own lock file in
// `tools/docs`, and are installed on the first run.
import { join } from 'node:path'
import { ensureInstalled, ensureToolsInstalled, root, run } from './lib/prepare.ts'

// The API reference needs the types of the project's own dependencies.
ensureInstalled()
ensureToolsInstalled('tools/docs')
const args = [join(root, 'tools/docs/build.ts'), ...process.argv.slice(2)]
process.exit(run(process.execPath, args, { stdio: 'inherit' }))
