import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { root } from '../support/program.support.ts'
import { TestProcess } from '../support/test-process.support.ts'
import { buildOf } from './releases.support.ts'

/** The recorded interfaces and data of all releases. They are optional, and not part of the repository. */
const RELEASED = join(root, '../shared/released')

test('the previous release reports a version of its own', { tags: ['slow', 'previous-release'] }, async () => {
  const { command, version } = buildOf('previous')
  expect(await TestProcess.node([command, '--version']).outputAt(0)).toBe(`${version}\n`)
  expect(version).not.toBe(buildOf('current').version)
})

if (existsSync(RELEASED)) {
  test('programs and stored data of every release still work', { tags: ['slow', 'mariadb', 'etcd'] }, async () => {
    const check = new TestProcess([join(RELEASED, 'check')], { env: { CONCORDAT: buildOf('current').folder } })
    const output = await check.outputAt(0)
    // A part that lacks its server is skipped without changing the exit code.
    expect(output).not.toMatch(/: (skipped|LOST)\b/)
    expect(output).toMatch(/: whole: /)
  })
}
