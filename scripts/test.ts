// Installs and builds what is missing, and runs one part of the tests. See docs/internals/testing.md.
// Further arguments go to Vitest: `npm test -- src/consensus/raft` runs one folder, without verify.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { NEEDS } from './lib/needs.ts'
import { ensureBuilt, ensureInstalled, root, run } from './lib/prepare.ts'
import { otherTurns } from './lib/turns.ts'
import { FALLBACK_SUITES } from './lib/versions.ts'

/** Vitest's arguments for each part. */
const PARTS = {
  quick: ['--tags-filter=!slow'],
  slow: [`--tags-filter=${['slow', ...otherTurns()].join(' && !')}`],
  long: [],
  fallback: [],
}

const [part, ...filters] = process.argv.slice(2)
if (part === 'fallback') {
  process.env.CONCORDAT_DRIVER_INTERNALS = 'off'
  if (filters.length === 0) filters.push(...FALLBACK_SUITES)
}
ensureInstalled()
ensureBuilt()

const needs = Object.keys(NEEDS).filter((name) => part === 'slow' || part === 'long' || NEEDS[name].isQuick)
const [isSetUp, isVerified] = await Promise.all([
  succeeds('scripts/needs.ts', ...needs),
  // The suite has the house rules.
  part === 'slow' || filters.length > 0 || succeeds('scripts/verify.ts', '--no-house-rules'),
])
if (!isVerified) process.exit(1)
if (!isSetUp && process.env.CI) {
  console.error('concordat: in CI, no test may be skipped. The lines above say what is missing.')
  process.exit(1)
}

process.env.CONCORDAT_TESTS = part
if (part === 'long') process.env.CONCORDAT_SEED ||= String(Math.floor(Math.random() * 2 ** 24))
const vitest = join(root, 'node_modules/vitest/vitest.mjs')
process.exit(run(process.execPath, [vitest, 'run', ...PARTS[part], ...filters], { stdio: 'inherit' }))

async function succeeds(script, ...args) {
  const [status] = await once(spawn(process.execPath, [join(root, script), ...args], { stdio: 'inherit' }), 'exit')
  return status === 0
}
