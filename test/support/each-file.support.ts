import pg from 'pg'
import { afterAll } from 'vitest'
import { keepWorkspace } from '../../src/localdb/index.ts'
import { neededSite } from '../../src/resources/stacks.ts'
import { runEndOfFileTasks } from './end-of-file.support.ts'

keepWorkspace()
// Files share a process, which records only its first calls. Each file finds its own recorded.
neededSite(undefined)
afterAll(runEndOfFileTasks)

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
