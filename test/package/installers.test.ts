import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
import { testEach } from '../../lab/support/base/tags.ts'
import { installedPackages } from '../../scripts/lib/packages.ts'
import { packageVersion } from '../../src/base/package-files.ts'
import { root } from '../support/program.support.ts'
import { Applications } from './application.support.ts'
import { attempt, type Ended, env, repository, run, succeed } from './installing.support.ts'

/** pnpm and Bun are native programs, with one package for each platform. */
const PNPM = `@pnpm/exe.${process.platform}-${process.arch}`
const BUN = `@oven/bun-${process.platform}-${process.arch.replace('arm64', 'aarch64')}`
const VERSIONS = { [PNPM]: '12.32.0', [BUN]: '1.5.0', yarn: '1.22.22', '@yarnpkg/cli-dist': '4.19.0' }

const tool = (path: string): string => join(installedPackages('package-managers', VERSIONS, env), 'node_modules', path)
const yarn1 = () => [process.execPath, tool('yarn/bin/yarn.js'), '--silent']
const yarn4 = () => [process.execPath, tool('@yarnpkg/cli-dist/bin/yarn.js')]
const pnpm = () => tool(`${PNPM}/pnpm`)
const bun = () => tool(`${BUN}/bin/bun`)

/** Command lines that install the dependencies, run a program, and run a command of a dependency. */
type Commands = Readonly<Record<'install' | 'node' | 'exec', readonly string[]>>

const npm = (...flags: readonly string[]): Commands => ({
  install: ['npm', 'install', '--prefer-offline', '--no-audit', '--no-fund', ...flags],
  node: [process.execPath],
  exec: ['npx', '--no', '--'],
})

const MANAGERS = {
  npm: () => npm(),
  'npm --ignore-scripts': () => npm('--ignore-scripts'),
  pnpm: () => ({ install: [pnpm(), 'install'], node: [process.execPath], exec: [pnpm(), 'exec'] }),
  'Yarn 1': () => ({ install: [...yarn1(), 'install'], node: [process.execPath], exec: [...yarn1(), 'run'] }),
  'Yarn 4': () => ({ install: [...yarn4(), 'install'], node: [process.execPath], exec: [...yarn4(), 'run'] }),
  // Bun is also the runtime of the program.
  Bun: () => ({ install: [bun(), 'install'], node: [bun()], exec: [bun(), 'run', '--silent'] }),
} satisfies Record<string, () => Commands>

type Manager = keyof typeof MANAGERS

describe('the package', { tags: ['slow'] }, () => {
  const applications = new Applications()
  let gitUrl = ''
  beforeAll(() => {
    gitUrl = `git+file://${repository(applications.folder)}`
  })

  async function install(manager: Manager, dependencies = {}): Promise<Commands & Ended & { cwd: string }> {
    const cwd = applications.create(dependencies)
    const commands = MANAGERS[manager]()
    const registry = run(root, 'npm', 'config', 'get', 'registry')
    if (manager === 'Yarn 1') {
      // Its cache would keep each run's tarball.
      writeFileSync(join(cwd, '.yarnrc'), `registry "${registry}"\ncache-folder "${join(cwd, 'cache')}"\n`)
    }
    if (manager === 'Yarn 4') {
      const settings = { npmRegistryServer: registry, enableImmutableInstalls: false, enableTelemetry: false }
      // Plug'n'Play has no `FileHandle.sync()`, which the embedded coordinator needs.
      const layout = { nodeLinker: 'node-modules', globalFolder: join(cwd, 'cache') }
      writeFileSync(join(cwd, '.yarnrc.yml'), JSON.stringify({ ...settings, ...layout }))
    }
    return { cwd, ...commands, ...(await attempt(cwd, commands.install)) }
  }

  testEach<Manager>(['npm', 'pnpm', 'Yarn 1', 'Yarn 4', 'Bun'], (manager) =>
    manager === 'npm' || manager === 'Bun' ? [] : ['long'],
  )('installed from a tarball with %s runs transactions and the command', async (manager) => {
    const { cwd, code, output, node, exec } = await install(manager)
    expect(code, output).toBe(0)
    await applications.expectToWork(cwd, [...node, 'main.js'])
    expect(await succeed(cwd, [...exec, 'concordat', '--version'])).toBe(packageVersion())
  })

  testEach<Manager>(['npm --ignore-scripts', 'Yarn 1', 'Bun'], () => ['long'])(
    'installed from git with %s is not built, and fails as the manual says',
    async (manager) => {
      const { cwd, code, output, node } = await install(manager, { concordat: gitUrl })
      expect(code, output).toBe(0)
      expect(await attempt(cwd, [...node, 'main.js'], applications.urls)).toEqual({
        code: 1,
        output: expect.stringMatching(/Cannot find (module|package) .*concordat/),
      })
    },
  )

  test('is not installed from git by pnpm without approval', { tags: ['long'] }, async () => {
    const { code, output } = await install('pnpm', { concordat: gitUrl })
    expect(output).toContain('allowBuilds')
    expect(code).not.toBe(0)
  })
})
