// The tests: `npm test` installs and builds what is missing, then runs verify and every suite.
// Arguments go to vitest: `npm test -- src/consensus/raft` runs one folder (without verify). `npm run test:long` repeats more.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { hasProgram, installPackages } from './lib/debian.mjs'
import { ensureBuilt, ensureInstalled, requireNode, root, run } from './lib/prepare.mjs'
import { ensureSpin } from './lib/spin.mjs'
import { stripAll } from './lib/strip-types.mjs'

requireNode()
ensureInstalled()
ensureBuilt()
ensureMariadb()
ensureChromium()
ensureSpin()
const filters = process.argv.slice(2).filter((argument) => argument !== '--long')
if (filters.length < process.argv.length - 2) process.env.CONCORDAT_TESTS = 'long'
// They arrive while verify runs.
const servers = once(
  spawn(process.execPath, [join(root, 'scripts/servers.mjs')], { stdio: ['ignore', 'ignore', 'inherit'] }),
  'exit',
)

if (filters.length === 0) {
  // The suite has the house rules.
  const verify = spawn(process.execPath, [join(root, 'scripts/verify.mjs'), '--no-house-rules'], { stdio: 'inherit' })
  const [[status]] = await Promise.all([once(verify, 'exit'), stripAll(join(root, 'src')), stripAll(join(root, 'lab'))])
  if (status !== 0) process.exit(status ?? 1)
}
await servers
process.exit(
  run(process.execPath, [join(root, 'node_modules/vitest/vitest.mjs'), 'run', ...filters], { stdio: 'inherit' }),
)

function ensureMariadb() {
  if (hasProgram('mariadbd')) return
  installPackages(['mariadb-server-core', 'mariadb-client-core'], 'mariadbd', 'the MariaDB suites')
}

function ensureChromium() {
  if (process.env.CONCORDAT_CHROMIUM || hasProgram('chromium')) return
  // Without a font, text has no size, and the tests would find nothing visible.
  installPackages(['chromium', 'fonts-liberation'], 'chromium', "the console's browser tests")
}
