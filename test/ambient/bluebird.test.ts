// @module-tag slow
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
import { bindBluebird } from '../../src/databases/sql/context/bluebird-internals.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import { root } from '../support/program.support.ts'

function runChains(setup: string, library = 'bluebird') {
  const program = javascriptOf(join(root, 'test/ambient/bluebird-chains.mjs'))
  return promisify(execFile)(process.execPath, [program, setup, String(SEED), library])
}

async function expectOwnTransactions(setup: string, library?: string) {
  const { stdout, stderr } = await runChains(setup, library)
  expect(stderr).toBe('')
  const { checks, misplaced } = JSON.parse(stdout)
  expect(misplaced).toEqual([])
  expect(checks).toBeGreaterThan(1_000)
}

test.for(['before', 'asyncHooks', 'after', 'copies', 'synchronous'])(
  'P10: each callback and lazy query of a Bluebird chain runs in the transaction of its caller (%s)',
  (setup) => expectOwnTransactions(setup),
)

test('Bluebird 3.5 keeps the context too, and a private copy of it causes a warning', async () => {
  await expectOwnTransactions('after', 'bluebird-3.5')
  const { stderr } = await runChains('copies', 'bluebird-3.5')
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
