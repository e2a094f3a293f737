// Builds the documentation site into `site`. `npm run docs` installs the tools and runs this. See docs/internals/build.md.
import { rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import sirv from 'sirv'
import { build } from 'vitepress'
import { writeApiPages } from './api-pages.ts'
import { deadLinks } from './dead-links.ts'
import { writeManualPages } from './manual-pages.ts'
import { PAGES, root, SITE } from './places.ts'

const { values } = parseArgs({ options: { serve: { type: 'boolean' }, port: { type: 'string', default: '4173' } } })

rmSync(PAGES, { recursive: true, force: true })
const problems = writeManualPages()
await writeApiPages()
await build(join(root, 'tools/docs'))
problems.push(...deadLinks())
if (problems.length > 0) {
  console.error(`The site has broken links:\n${problems.map((problem) => `  ${problem}`).join('\n')}`)
  process.exit(1)
}
if (values.serve) {
  createServer(sirv(SITE)).listen(Number(values.port), '127.0.0.1', () => {
    console.log(`The site is at http://127.0.0.1:${values.port}/. Press Ctrl-C to stop the server.`)
  })
} else console.log(`The site is in ${SITE}. To read it, run: npm run docs -- --serve`)
