// @module-tag slow
// @module-tag mariadb
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { javascriptOf } from '../support/javascript.support.ts'
import { root } from '../support/program.support.ts'
import { AmbientWorld } from './ambient.support.ts'

let world: AmbientWorld
const folder = mkdtempSync(join(tmpdir(), 'concordat-traced-'))
beforeAll(async () => {
  world = await AmbientWorld.start()
})
afterAll(async () => {
  await world?.close()
  rmSync(folder, { recursive: true, force: true })
})

const TRACERS = [
  // One for each database that its packages know.
  ['opentelemetry', 3],
  ['datadog', 0],
  ['sentry', 0],
  ['none', 0],
] as const

test.for(TRACERS)(
  'an application books over drivers that a tracing library has wrapped (%s)',
  async ([tracer, traced]) => {
    const { firstUrl, secondUrl, eastUrl } = world
    const urls = { first: firstUrl, second: secondUrl, east: eastUrl }
    const orders = JSON.stringify({ tracer, urls, dataDir: join(folder, tracer), key: tracer })
    const program = javascriptOf(join(root, 'test/ambient/traced-application.mjs'))
    const { stdout } = await promisify(execFile)(process.execPath, [program, orders])
    // 42601: the server's own code for a row with too many values.
    expect(JSON.parse(stdout)).toEqual({ refused: '42601', traced })
    expect(await world.notes(tracer)).toEqual([tracer, tracer, tracer])
  },
)
