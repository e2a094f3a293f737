import { globSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { expect, test } from 'vitest'
import { installedPackages } from '../../scripts/lib/packages.ts'
import { testFolder } from '../support/fixtures.support.ts'
import { program, root } from '../support/program.support.ts'
import { env, packed, succeed } from './installing.support.ts'

const LINTERS = { publint: '0.3.25', '@arethetypeswrong/cli': '0.18.6' }
const linter = (name: string): string =>
  join(installedPackages('package-linters', LINTERS, env), 'node_modules/.bin', name)

const { exports, dependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const PATHS = Object.keys(exports).flatMap((path) => (path.endsWith('.json') ? [] : `concordat${path.slice(1)}`))

test('every file of src/exports has an import path, and all but the server have the same conditions', () => {
  const expected = readdirSync(join(root, 'src/exports')).map((file) => {
    const name = basename(file, '.ts')
    const module = `./dist/exports/${name}.js`
    const conditions = { 'module-sync': module, module, require: `./dist/commonjs/exports/${name}.js`, default: module }
    return [name === 'concordat' ? '.' : `./${name}`, name === 'server' ? module : conditions]
  })
  expect(exports).toEqual({ ...Object.fromEntries(expected), './package.json': './package.json' })
})

test('each library is either a dependency, or bundled and listed in the bill of materials', () => {
  program()
  const code = globSync(['bin/**/*.js', 'dist/exports/*.js'], { cwd: root })
    .map((file) => readFileSync(join(root, file), 'utf8'))
    .join('\n')
  const namesIn = (pattern: RegExp) => new Set([...code.matchAll(pattern)].map(([, name]) => name))
  // esbuild names the source of each module in a comment.
  const bundled = namesIn(/^\/\/ .*node_modules\/((?:@[^/]+\/)?[^/]+)\//gm)
  const { components } = JSON.parse(readFileSync(join(root, 'bin/sbom.cdx.json'), 'utf8'))
  const listed = new Set(components.map(({ name }: { name: string }) => name))
  const declared = new Set(Object.keys(dependencies))
  expect(bundled).toContain('prom-client')
  expect([...bundled.difference(listed)]).toEqual([])
  expect([...declared.intersection(listed)]).toEqual([])
  expect([...declared.difference(namesIn(/ from "([\w-]+)";$/gm))]).toEqual([])
})

test('each import path leads to its own module, as an ES module and as CommonJS', { tags: ['slow'] }, async () => {
  const code = `const names = (module) => Object.keys(module).sort().join()
  for (const path of ${JSON.stringify(PATHS)}) {
    const built = names(await import('./dist/exports/' + path.split('/').at(-1) + '.js'))
    if (names(await import(path)) !== built) console.log('import', path)
    if (path === 'concordat/server') continue
    // NestJS itself has only ES modules, so its users' tools must be able to require those.
    const needsModules = path.startsWith('concordat/nestjs')
    if (needsModules !== process.features.require_module) continue
    if (names(require(needsModules ? './dist/commonjs/exports/' + path.split('/')[1] : path)) !== built) console.log('require', path)
  }`
  for (const flags of [[], ['--no-experimental-require-module']]) {
    const node = [process.execPath, ...flags, '--input-type=commonjs', '-e']
    expect(await succeed(root, [...node, `(async () => { ${code} })()`])).toBe('')
  }
})

test('publint finds neither errors nor warnings', { tags: ['slow'] }, async () => {
  const folder = testFolder()
  await succeed(folder, [linter('publint'), 'run', packed(folder), '--strict'])
})

test('TypeScript resolves the right types for Node.js and for bundlers', { tags: ['long'] }, async () => {
  const folder = testFolder()
  const attw = [linter('attw'), packed(folder), '--no-definitely-typed', '--format', 'ascii']
  await succeed(folder, [...attw, '--exclude-entrypoints', './server', '--profile', 'node16'])
  await succeed(folder, [...attw, '--entrypoints', './server', '--profile', 'esm-only'])
})
