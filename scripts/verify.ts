// `npm run verify` reads and never writes: format and lint, types, dead code, and the house rules
// (layers, error codes, docs) that live as tests in test/house. They run side by side.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { ensureInstalled, root } from './lib/prepare.ts'

ensureInstalled()
type Step = readonly [name: string, args: readonly string[]]

const bin = (path: string): string => join(root, 'node_modules', path)
const steps: Step[] = [
  ['dead code', [bin('knip/bin/knip.js')]],
  ['format and lint', [bin('@biomejs/biome/bin/biome'), 'check', '--error-on-warnings', '.']],
  ['types', [bin('typescript-native/bin/tsc'), '-p', 'tsconfig.json']],
]
if (!process.argv.includes('--no-house-rules')) {
  steps.push(['house rules', [bin('vitest/vitest.mjs'), 'run', 'test/house', '--reporter=dot']])
}

const failed = (await Promise.all(steps.map(check))).filter((name) => name !== undefined)
if (failed.length > 0) {
  console.error(`\nverify: failed: ${failed.join(', ')}. \`npm run fix\` repairs format and simple lint.`)
  process.exit(1)
}
console.error('verify: passed')

/** @returns the name of a step that failed */
function check([name, args]: Step): Promise<string | undefined> {
  return new Promise((resolve) => {
    execFile(process.execPath, args, { cwd: root, maxBuffer: 2 ** 26 }, (error, stdout, stderr) => {
      console.error(`verify: ${name}: ${error ? 'failed' : 'ok'}`)
      if (error) console.error(`${stdout}${stderr}`)
      resolve(error ? name : undefined)
    })
  })
}
