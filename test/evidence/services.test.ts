// @module-tag search
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { bundlePrograms } from '../../lab/evidence/installation.ts'
import { shortcomingsOf } from '../../lab/evidence/results.ts'
import { runScenario } from '../../lab/evidence/run.ts'
import { RUNS } from '../../lab/evidence/scenarios.ts'
import { amount, SEED } from '../../lab/support/base/extent.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { program, root } from '../support/program.support.ts'

/** Links to the build instead of packing and installing it, which would double the time. */
async function linkedInstallation() {
  const [command, directory] = [program(), testFolder()]
  const modules = join(directory, 'node_modules')
  mkdirSync(modules)
  symlinkSync(root, join(modules, 'concordat'))
  for (const driver of ['pg', 'mysql2']) symlinkSync(join(root, 'node_modules', driver), join(modules, driver))
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }')
  await bundlePrograms(directory, ['checkout', 'checkout-service'])
  return { directory, command, programOf: (name: string) => join(directory, `${name}.js`) }
}

test('checkouts over three services take effect exactly once under kills and repeated requests', {
  tags: ['slow', 'mariadb'],
}, async ({ signal }) => {
  const installation = await linkedInstallation()
  const run = await runScenario({
    ...{ installation, signal, applications: 2, rate: 20, plannedMs: 0, seed: SEED, rounds: 1, successes: 60 },
    scenario: RUNS.find(({ hasServices }) => hasServices)!,
    faultsMin: amount(3, 100),
    stem: join(installation.directory, 'services'),
    onProgress: () => {},
    onServer: () => {},
  })
  expect(run.checks.flatMap(({ examples }) => examples)).toEqual([])
  expect(shortcomingsOf(run)).toEqual([])
})
