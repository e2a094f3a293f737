import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type BuildOptions, build } from 'esbuild'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { until } from '../support/waiting.support.ts'
import { Applications } from './application.support.ts'
import { env, succeed } from './installing.support.ts'

const NEXT = { next: '16.5.3', react: '19.3.1', 'react-dom': '19.3.1' }
/** `pg` is CommonJS, and needs this in an ES module bundle. */
const REQUIRE = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);"

describe('esbuild, with pg as the only driver', { tags: ['slow'] }, () => {
  const applications = new Applications()
  let application = ''
  beforeAll(async () => {
    application = await applications.installed()
  })

  /** Bundles a program into a folder of its own, where it can resolve no package. */
  async function bundled(options: BuildOptions): Promise<{ folder: string; command: readonly string[] }> {
    const folder = mkdtempSync(join(applications.folder, 'bundle-'))
    const outfile = join(folder, options.format === 'esm' ? 'main.mjs' : 'main.cjs')
    const common = { absWorkingDir: application, entryPoints: ['main.js'], bundle: true, platform: 'node' as const }
    expect((await build({ ...common, outfile, ...options })).warnings).toEqual([])
    return { folder, command: [process.execPath, outfile] }
  }

  test.each<[string, BuildOptions]>([
    ['CommonJS', { format: 'cjs' }],
    ['an ES module', { format: 'esm', banner: { js: REQUIRE } }],
    ['minified', { format: 'cjs', minify: true }],
  ])('a bundle that is %s runs transactions', async (_, options) => {
    const { folder, command } = await bundled(options)
    await applications.expectToWork(folder, command)
  })

  test('a program that both requires and imports the package gets one copy of it', async () => {
    const program = `import { Concordat } from 'concordat'
      require('concordat/postgres')
      console.log(require('concordat').Concordat === Concordat)`
    writeFileSync(join(application, 'mixed.js'), program)
    const { folder, command } = await bundled({ format: 'cjs', entryPoints: ['mixed.js'] })
    expect(await succeed(folder, command)).toBe('true')
  })
})

describe('Next.js, with pg as the only driver', { tags: ['long'] }, () => {
  const applications = new Applications()
  const next = ['node_modules/next/dist/bin/next']
  const variables = () => ({ ...applications.urls, NEXT_TELEMETRY_DISABLED: '1' })
  let application = ''
  beforeAll(async () => {
    application = await applications.installed(NEXT)
    expect(readdirSync(join(application, 'node_modules'))).not.toContain('postgres')
  })

  /** Starts a server that stops with the test. @returns a function that sends a request to its route */
  async function serve(command: 'start' | 'dev'): Promise<(method: string) => Promise<unknown>> {
    const [port] = await freePorts(1)
    const child = spawn(process.execPath, [...next, command, '--hostname', '127.0.0.1', '--port', String(port)], {
      cwd: application,
      env: { ...env, ...variables() },
      stdio: ['ignore', 'ignore', 'inherit'],
      // `next dev` has child processes.
      detached: true,
    })
    const exited = once(child, 'exit')
    onTestFinished(async () => {
      if (child.exitCode === null) process.kill(-child.pid!, 'SIGKILL')
      await exited
    })
    const url = `http://127.0.0.1:${port}/book`
    await until('Next.js answers', async () => child.exitCode !== null || (await fetch(url).catch(() => false)))
    return async (method) => (await fetch(url, { method })).json()
  }

  test.each(['--turbopack', '--webpack'])(
    '`next build %s` succeeds, and its server runs transactions',
    async (flag) => {
      rmSync(join(application, '.next'), { recursive: true, force: true })
      const output = await succeed(application, [process.execPath, ...next, 'build', flag], variables())
      expect(output).not.toMatch(/Can't resolve|Critical dependency|with warnings/)
      const request = await serve('start')
      expect(await request('POST')).toEqual({ edition: 1 })
      await applications.expectBookings(['kept 1', 'reloaded 1'])
    },
  )

  test('`next dev` runs transactions before and after each hot reload', async () => {
    const file = join(application, 'databases.js')
    const original = readFileSync(file, 'utf8')
    onTestFinished(() => writeFileSync(file, original))
    const request = await serve('dev')
    for (const edition of [1, 2, 3]) {
      writeFileSync(file, original.replace('edition = 1', `edition = ${edition}`))
      await expect.poll(() => request('GET')).toMatchObject({ edition })
      expect(await request('POST')).toEqual({ edition })
    }
    await applications.expectBookings(['kept 1', 'kept 2', 'kept 3', 'reloaded 1', 'reloaded 2', 'reloaded 3'])
  })
})
