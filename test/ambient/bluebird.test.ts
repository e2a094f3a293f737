// Each test has its own process, because Concordat changes Bluebird for the rest of it.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { SEED } from '../../lab/support/base/extent.ts'
import { javascriptOf } from '../support/javascript.support.ts'
import { root } from '../support/program.support.ts'

const REPORTS_LOADS = Number.parseInt(process.versions.node, 10) >= 24

test.for(['before', 'asyncHooks', ...(REPORTS_LOADS ? ['after'] : [])])(
  'P10: each callback and lazy query of a Bluebird chain runs in the transaction of its caller (%s)',
  async (setup) => {
    const program = javascriptOf(join(root, 'test/ambient/bluebird-chains.mjs'))
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [program, setup, String(SEED)])
    expect(stderr).toBe('')
    const { checks, misplaced } = JSON.parse(stdout)
    expect(misplaced).toEqual([])
    expect(checks).toBeGreaterThan(1_000)
  },
)
