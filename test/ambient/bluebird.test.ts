// Each test with Bluebird has its own process, because Concordat changes Bluebird for the rest of it.
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { runInThisContext } from 'node:vm'
import { expect, onTestFinished, test, vi } from 'vitest'
import { SEED } from '../../lab/support/base/extent.ts'
import { nodeOfMajor } from '../../scripts/lib/node-versions.ts'
import { bindBluebird } from '../../src/databases/sql/ambient/bluebird-internals.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import { root } from '../support/program.support.ts'

function runChains(node: string, setup: string, library = 'bluebird') {
  const program = javascriptOf(join(root, 'test/ambient/bluebird-chains.mjs'))
  return promisify(execFile)(node, [program, setup, String(SEED), library])
}

async function expectOwnTransactions(node: string, setup: string, library?: string) {
  const { stdout, stderr } = await runChains(node, setup, library)
  expect(stderr).toBe('')
  const { checks, misplaced } = JSON.parse(stdout)
  expect(misplaced).toEqual([])
  expect(checks).toBeGreaterThan(1_000)
}

test.for(['before', 'asyncHooks', 'after', 'copies', 'synchronous'])(
  'P10: each callback and lazy query of a Bluebird chain runs in the transaction of its caller (%s)',
  (setup) => expectOwnTransactions(process.execPath, setup),
)

test(
  'P10: Node.js 20 finds a Bluebird that is loaded after the first transaction',
  { tags: ['slow', 'node-versions'] },
  () => expectOwnTransactions(nodeOfMajor(20)!, 'after'),
)

test('Bluebird 3.5 keeps the context too, and a private copy of it causes a warning', { tags: ['slow'] }, async () => {
  await expectOwnTransactions(process.execPath, 'after', 'bluebird-3.5')
  const { stderr } = await runChains(process.execPath, 'copies', 'bluebird-3.5')
  expect(stderr).toContain('the first callbacks of a private copy')
})

test.for([
  'class Other { static firstLineError }',
  '{ hasLongStackTraces() {} }',
  '{ errorObj: {}, contextBind: 1 }',
  'new Proxy({}, { getOwnPropertyDescriptor() { throw new Error() } })',
  'null',
])('a module that exports %s stays unchanged', (source) => {
  const folder = mkdtempSync(join(tmpdir(), 'concordat-module-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const warn = vi.spyOn(process, 'emitWarning')
  onTestFinished(() => warn.mockRestore())
  const keysOf = (each: unknown) => [each, Object(each).prototype].map((target) => Reflect.ownKeys(Object(target)))
  const file = join(folder, 'other.cjs')
  writeFileSync(file, `module.exports = ${source}`)
  bindBluebird((work) => work())
  expect(keysOf(createRequire(file)(file))).toEqual(keysOf(runInThisContext(`(${source})`)))
  expect(warn).not.toHaveBeenCalled()
})
