// @module-tag slow
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { testServers } from '../support/fixtures.support.ts'
import { program, root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

test('P7: the example is killed while it publishes, and the next process publishes the message', async () => {
  // It imports the built package.
  program()
  const servers = testServers()
  // As PostgreSQL is installed.
  const DATABASE = (await servers.startPostgres({ settings: { max_prepared_transactions: '0' } })).url()
  const run = (...args: readonly string[]): TestProcess =>
    TestProcess.node([join(root, 'examples/messages/order.mjs'), ...args], { env: { DATABASE } })
  const first = run('4711')
  await first.says(/publishing/)
  await first.kill()
  const second = run()
  await second.ended
  expect(second.stdout).toBe('publishing orders {"order":"4711"}\npublished\n')
  const third = run()
  await third.ended
  expect(third.stdout).toBe('')
})
