// Installs and builds what is missing, and runs one part of the tests. See docs/internals/testing.md.
// Further arguments go to Vitest: `npm test -- src/consensus/raft` runs one folder, without verify.
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { meetNeeds, NEEDS } from './lib/needs.ts'
import { type Part, tagsFilter } from './lib/parts.ts'
import { ensureBuilt, ensureInstalled, RESULTS_FOLDER, root, run } from './lib/prepare.ts'
import {
  CONTRACT_NEEDS,
  copyWithOldestPackages,
  FALLBACK_SUITES,
  installOldestPrograms,
  OLDEST_SUITES,
} from './lib/versions.ts'

const [part, ...filters] = process.argv.slice(2) as [Part, ...string[]]
const PARTS: Readonly<Record<Part, () => number>> = { quick, slow, fallback, oldest, long }

ensureInstalled()
ensureBuilt()
process.exitCode = PARTS[part]()

function quick(): number {
  // The suite has the house rules.
  if (filters.length === 0 && run(process.execPath, ['scripts/verify.ts', '--no-house-rules']) !== 0) return 1
  return vitest()
}

function slow(): number {
  provide(Object.keys(NEEDS).filter((name) => !NEEDS[name]!.isLong))
  return vitest()
}

function fallback(): number {
  provide(CONTRACT_NEEDS)
  return vitest(FALLBACK_SUITES, { CONCORDAT_DRIVER_INTERNALS: 'off' })
}

function oldest(): number {
  provide(CONTRACT_NEEDS)
  const env = installOldestPrograms()
  const copy = copyWithOldestPackages()
  try {
    return vitest(OLDEST_SUITES, env, copy)
  } finally {
    rmSync(copy, { recursive: true, force: true })
  }
}

function long(): number {
  provide(Object.keys(NEEDS))
  return vitest([], { CONCORDAT_SEED: process.env.CONCORDAT_SEED || String(Math.floor(Math.random() * 2 ** 24)) })
}

/** Outside CI, the tests that lack something are skipped, and the report says so. */
function provide(needs: readonly string[]): void {
  if (meetNeeds(needs).length === 0 || !process.env.CI) return
  console.error('concordat: in CI, no test may be skipped. The lines above say what is missing.')
  process.exit(1)
}

function vitest(suites: readonly string[] = [], variables: NodeJS.ProcessEnv = {}, cwd = root): number {
  const args = [
    join(cwd, 'node_modules/vitest/vitest.mjs'),
    'run',
    ...tagsFilter(part),
    ...(filters.length > 0 ? filters : suites),
  ]
  const env = { ...process.env, ...variables, CONCORDAT_TESTS: part, CONCORDAT_RESULTS: RESULTS_FOLDER }
  return run(process.execPath, args, { cwd, env, stdio: 'inherit' })
}
