import * as fc from 'fast-check'
import pg from 'pg'
import { afterAll } from 'vitest'
import { SEED } from '../../lab/support/base/extent.ts'
import { fastFolder } from '../../lab/support/base/fast-folder.ts'
import { neededSite } from '../../src/databases/sql/call-sites.ts'
import { keepWorkspace } from '../../src/demo/local-databases/index.ts'
import { runEndOfFileTasks } from './end-of-file.support.ts'

keepWorkspace(fastFolder())
// Files share a process, which records only its first calls. Each file finds its own recorded.
neededSite(undefined)
afterAll(runEndOfFileTasks)

fc.configureGlobal({ seed: SEED + 1 })

// `pool.end()` of pg resolves before its sockets have closed. If the test then stops the server, the pool reports the lost
// sessions, and an event without a listener fails the whole run.
const pools = pg.Pool.prototype
if (!Object.hasOwn(pools, 'end')) {
  const { end } = pools
  pools.end = function (this: pg.Pool, ...args: unknown[]) {
    return Reflect.apply(
      end,
      this.on('error', () => {}),
      args,
    )
  }
}
