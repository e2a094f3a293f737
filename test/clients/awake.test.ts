import { expect, test } from 'vitest'
import { freePorts } from '../../src/demo/local-databases/index.ts'
import { TestProcess } from '../support/test-process.support.ts'

const source = (path: string): string => JSON.stringify(new URL(`../../src/${path}/index.ts`, import.meta.url).href)

/** Runs `code` as an application that ends when Node finds nothing more to do. */
async function run(code: string): Promise<{ readonly lines: readonly string[]; readonly exitCode: unknown }> {
  const application = TestProcess.node(['--input-type=module', '-e', code])
  const exitCode = await application.ended
  return { lines: application.stdout.trim().split('\n'), exitCode }
}

test('a process does not end while a call is under way, and ends by itself when none is', {
  tags: ['slow'],
}, async () => {
  const coordinators = JSON.stringify(`127.0.0.1:${(await freePorts(1))[0]}`)
  const { lines, exitCode } = await run(`
    import { Concordat, service } from ${source('client')}
    import { joining } from ${source('participant/joining')}
    import { kv } from ${source('databases/kv/client')}
    const tell = async (name, call) => console.log(name, await call().then(() => 'done', ({ code, reason }) => reason ?? code))
    const concordat = new Concordat({ coordinators: ${coordinators}, closeTimeoutMs: 300 })
    const accounts = kv({ name: 'accounts', address: ${coordinators}, timeoutMs: 300 })
    // Everything in one function: at the top level Node itself would complain of a promise that never settles.
    async function main() {
      const options = { timeoutMs: 1_000 }
      await tell('transaction', () => concordat.transaction(options, (tx) => tx.enlist(service('payments'))))
      await tell('callback', () => concordat.transaction(options, () => new Promise(() => {})))
      await tell('outcome', () => concordat.outcome('01890a5d-ac96-774b-bcce-b302099a8057', options))
      await tell('key-value call', () => accounts.get('ada'))
      const running = concordat.transaction(() => new Promise(() => {}))
      await Promise.all([tell('closed over', () => running), tell('close', () => concordat.close())])
      await tell('store close', () => accounts.close())
      new Concordat({ coordinators: ${coordinators} })
    }
    main()
  `)
  expect(lines).toEqual([
    'transaction COORDINATOR_UNAVAILABLE',
    'callback deadline',
    'outcome COORDINATOR_UNAVAILABLE',
    'key-value call KV_UNAVAILABLE',
    'closed over closed',
    'close done',
    'store close done',
  ])
  expect(exitCode).toBe(0)
})
