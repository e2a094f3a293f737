import { cpSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { installedPackages } from '../../scripts/lib/packages.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { root } from '../support/program.support.ts'
import { attempt, env, packed, succeed } from './installing.support.ts'

const LINTERS = { publint: '0.3.25', '@arethetypeswrong/cli': '0.18.5' }
const linter = (name: string): string =>
  join(installedPackages('package-linters', LINTERS, env), 'node_modules/.bin', name)

const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { exports: object }
const PATHS = Object.keys(exports).flatMap((path) => (path.endsWith('.json') ? [] : `concordat${path.slice(1)}`))

test('a package that was never built says what to do, at each import path and at the command', async () => {
  const application = testFolder()
  const installed = join(application, 'node_modules/concordat')
  for (const part of ['package.json', 'entry']) cpSync(join(root, part), join(installed, part), { recursive: true })
  const program = `for (const path of ${JSON.stringify(PATHS)}) {
    try { require(path) } catch (error) { console.log(error.message.split('\\n')[0]) }
  }
  for (const path of ${JSON.stringify(PATHS)}) import(path).catch((error) => console.log(error.message))`
  writeFileSync(join(application, 'main.cjs'), program)

  // With this flag, `require` takes the CommonJS build, as Jest does. `concordat/server` has none.
  const output = await succeed(application, [process.execPath, '--no-experimental-require-module', 'main.cjs'])
  const advised = output.split('\n').filter((line) => line.includes('run-npm-pack-in-a-clone-and-install-the-tarball'))
  expect(advised).toHaveLength(2 * PATHS.length - 1)
  expect(await attempt(installed, [process.execPath, 'entry/cli.js', 'status'])).toEqual({
    code: 2,
    output: expect.stringContaining('Install a packed tarball'),
  })
})

test('each import path leads to its own module, as an ES module and as CommonJS', { tags: ['slow'] }, async () => {
  const program = `const names = (module) => Object.keys(module).sort().join()
  for (const path of ${JSON.stringify(PATHS)}) {
    const built = names(await import('./dist/exports/' + path.split('/').at(-1) + '.js'))
    if (names(await import(path)) !== built) console.log('import', path)
    if (path !== 'concordat/server' && names(require(path)) !== built) console.log('require', path)
  }`
  const flags = ['--no-experimental-require-module', '--input-type=commonjs', '-e']
  expect(await succeed(root, [process.execPath, ...flags, `(async () => { ${program} })()`])).toBe('')
})

test('publint finds neither errors nor warnings', { tags: ['slow'] }, async () => {
  const folder = testFolder()
  await succeed(folder, [linter('publint'), 'run', packed(folder), '--strict'])
})

test('TypeScript resolves the right types in every module resolution mode', { tags: ['slow', 'turn-0'] }, async () => {
  const folder = testFolder()
  const attw = [linter('attw'), packed(folder), '--no-definitely-typed', '--format', 'ascii']
  await succeed(folder, [...attw, '--exclude-entrypoints', './server'])
  await succeed(folder, [...attw, '--entrypoints', './server', '--profile', 'esm-only'])
})
