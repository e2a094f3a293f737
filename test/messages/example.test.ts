import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { LocalServers } from '../../src/localdb/index.ts'
import { plainEnvironment, program, root } from '../support/program.support.ts'
import { until } from '../support/waiting.support.ts'

test('P7: the example is killed while it publishes, and the next process publishes the message', async () => {
  // It imports the built package.
  program()
  const servers = new LocalServers()
  const data = mkdtempSync(join(tmpdir(), 'cdt-test-'))
  onTestFinished(async () => {
    await servers.close()
    rmSync(data, { recursive: true, force: true })
  })
  // As PostgreSQL is installed.
  const DATABASE = (await servers.startPostgres({ settings: { max_prepared_transactions: '0' } })).url()
  const run = (...args: readonly string[]): { readonly child: ChildProcess; readonly said: () => string } => {
    const child = spawn(process.execPath, [join(root, 'examples/messages/order.mjs'), ...args], {
      env: { ...plainEnvironment(), DATABASE, DATA: data },
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    onTestFinished(() => void child.kill('SIGKILL'))
    let output = ''
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      output += chunk
    })
    return { child, said: () => output }
  }
  const first = run('4711')
  await until('it publishes', () => first.said().includes('publishing'))
  first.child.kill('SIGKILL')
  await once(first.child, 'close')
  const second = run()
  await once(second.child, 'close')
  expect(second.said()).toBe('publishing orders {"order":"4711"}\npublished\n')
  const third = run()
  await once(third.child, 'close')
  expect(third.said()).toBe('')
})
