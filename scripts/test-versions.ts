// `npm run test:oldest` and `npm run test:newest`: tests at one end of the supported versions. See docs/internals/testing.md.
// Further arguments go to Vitest, in place of the usual files.
import { rmSync } from 'node:fs'
import { meetNeeds } from './lib/needs.ts'
import { ensureBuilt, ensureInstalled, run } from './lib/prepare.ts'
import { copyWithPackages, installPrograms, VERSIONS } from './lib/versions.ts'

const [end, ...filters] = process.argv.slice(2)
ensureInstalled()
ensureBuilt()

// A run that skipped a server would say nothing about its version.
if (meetNeeds(['mariadb', 'mysql', 'mongodb', 'etcd']).length > 0) process.exit(1)
const env = { ...process.env, ...installPrograms(end), CONCORDAT_TESTS: end }
const copy = copyWithPackages(end)
const args = ['node_modules/vitest/vitest.mjs', 'run', ...(filters.length > 0 ? filters : VERSIONS[end].suites)]
process.exitCode = run('node', args, { cwd: copy, env, stdio: 'inherit' })
rmSync(copy, { recursive: true, force: true })
