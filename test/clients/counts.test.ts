// @module-tag slow
import { join } from 'node:path'
import pg from 'pg'
import { expect, onTestFinished, test } from 'vitest'
import { LocalServers } from '../../src/demo/local-databases/index.ts'
import { Fleet } from '../support/fleet.support.ts'
import { TestProcess } from '../support/test-process.support.ts'

/** Counts don't depend on the machine, so they protect the speed of the commit path. Lower them when a change allows it. */
const COUNTS_MAX = {
  fleet: { promises: 96, timers: 5, writes: 6, statements: 20 },
  embedded: { promises: 100, timers: 5, writes: 6, statements: 20 },
  deciding: { promises: 85, timers: 5, writes: 5, statements: 18 },
  oneDatabase: { promises: 36, timers: 3, writes: 2, statements: 8 },
}

/**
 * V8 allocates a function literal that is assigned to a property (`held.release = () => …`) in the old generation. It keeps its whole
 * branch alive until a full collection, and V8 then allocates all later branches there too. That costs a tenth of the CPU time.
 */
const PROMOTED_BYTES_MAX = 2_000

test('a transfer needs few promises, timers, writes to the databases and statements', async () => {
  const servers = new LocalServers()
  onTestFinished(() => servers.close())
  const server = await servers.startPostgres()
  const admin = new pg.Pool({ connectionString: server.url() })
  await admin.query('CREATE DATABASE other')
  await admin.end()
  const resources = Object.entries({ left: server.url(), right: server.url('other') }).map(([name, url]) => ({
    name,
    kind: 'postgres' as const,
    url,
  }))
  const fleet = await Fleet.start({ size: 1, config: { resources } })

  const args = [server.url(), server.url('other'), fleet.addresses.join(','), join(fleet.directory, 'embedded')]
  const application = TestProcess.node(['test/clients/counting-application.mjs', ...args])
  expect(await application.ended, application.stderr).toBe(0)

  const counts = JSON.parse(application.stdout)
  for (const [mode, limits] of Object.entries(COUNTS_MAX)) {
    for (const [what, max] of Object.entries(limits)) {
      expect.soft(counts[mode][what], `${what} in the mode ${mode}`).toBeLessThanOrEqual(max)
    }
    expect(counts[mode].writes).toBeGreaterThan(0)
  }
})

// Each further AsyncLocalStorage slows every promise of the process.
test('the garbage of a transaction dies young, and it uses one AsyncLocalStorage', { tags: ['mariadb'] }, async () => {
  const servers = new LocalServers()
  onTestFinished(() => servers.close())
  for (const server of await Promise.all([servers.startPostgres(), servers.startMariadb()])) {
    const garbage = TestProcess.node(['--expose-gc', 'test/clients/garbage-application.mjs', server.url()])
    expect(await garbage.ended, garbage.stderr).toBe(0)
    const { promotedBytes, storages } = JSON.parse(garbage.stdout)
    expect.soft(promotedBytes, server.kind).toBeLessThan(PROMOTED_BYTES_MAX)
    expect.soft(storages, server.kind).toBe(1)
  }
})

// V8 allocates objects in the old generation for good if most of the first hundred that a line creates survive. A process that starts
// under load opens a connection for each of its first branches.
test('a connection does not keep the branch alive for which it was opened', { tags: ['mariadb'] }, async () => {
  const servers = new LocalServers()
  onTestFinished(() => servers.close())
  const urls = (await Promise.all([servers.startPostgres(), servers.startMariadb()])).map((server) => server.url())

  const application = TestProcess.node(['--expose-gc', 'test/clients/retaining-application.mjs', ...urls])
  expect(await application.ended, application.stderr).toBe(0)
  const drivers = Object.entries(JSON.parse(application.stdout))
  expect(drivers).toHaveLength(4)
  for (const [driver, counts] of drivers) {
    // postgres.js keeps one for the whole pool.
    expect.soft(counts, driver).toEqual({ branches: 8, retained: expect.toBeOneOf([0, 1]) })
  }
})
